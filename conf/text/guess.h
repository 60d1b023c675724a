#ifndef CONF_TEXT_GUESS_H
#define CONF_TEXT_GUESS_H

/*
 * guess - suggests the word that a user probably meant, for a misspelt setting, command or option.
 *
 *     struct guess guess = guess_begin("asynch");
 *     guess_try(&guess, "sync");
 *     guess_try(&guess, "async");
 *     guess_phrase(&guess)        "; did you mean 'async'?", or ""
 *
 * The distance is the number of letters to add, remove, change, or swap with a neighbour (optimal
 * string alignment), without regard to case. The limit is a third of the word, or two letters for
 * short words.
 */

#include <stdbool.h>
#include <stddef.h>

struct guess {
    const char *given;
    const char *best;
    size_t distance;
    char phrase[96];
};

struct guess guess_begin(const char *given);
void guess_try(struct guess *, const char *word);
const char *guess_phrase(struct guess *);
/*
 * Return true if the best word is so close that the given word must be a typo, and not another
 * word: one letter is wrong, or two from seven letters on, or three from ten on.
 */
bool guess_is_close(const struct guess *);

#endif
