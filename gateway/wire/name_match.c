/*
 * We fold letters with a table, because the static build has neither locales nor iconv's modules.
 * It covers Latin, Greek, Cyrillic and kana. A Mac stores "é" as "e" and an accent, and a Korean
 * syllable as its letters, so both forms must fold to the same characters.
 */
#include "gateway/wire/name_match.h"

#include "base/cleanup.h"
#include "base/memory.h"

#include <stdlib.h>
#include <string.h>
#include <uchar.h>

/* Sorted. The character at the same place in `plain` is the small letter without its accents. */
static const char32_t letters[] =
    U"ÀÁÂÃÄÅÆÇÈÉÊËÌÍÎÏÐÑÒÓÔÕÖØÙÚÛÜÝÞàáâãäåçèéê"
    U"ëìíîïðñòóôõöøùúûüýÿĀāĂăĄąĆćĈĉĊċČčĎďĐđĒēĔ"
    U"ĕĖėĘęĚěĜĝĞğĠġĢģĤĥĦħĨĩĪīĬĭĮįİıĲĴĵĶķĹĺĻļĽľ"
    U"ĿŁłŃńŅņŇňŊŌōŎŏŐőŒŔŕŖŗŘřŚśŜŝŞşŠšŢţŤťŦŧŨũŪ"
    U"ūŬŭŮůŰűŲųŴŵŶŷŸŹźŻżŽžƠơƯưǍǎǏǐǑǒǓǔǕǖǗǘǙǚǛǜ"
    U"ǞǟǠǡǢǣǦǧǨǩǪǫǬǭǮǯǰǴǵǸǹǺǻǼǽǾǿȀȁȂȃȄȅȆȇȈȉȊȋȌ"
    U"ȍȎȏȐȑȒȓȔȕȖȗȘșȚțȞȟȦȧȨȩȪȫȬȭȮȯȰȱȲȳΆΈΉΊΌΎΏΐΑ"
    U"ΒΓΔΕΖΗΘΙΚΛΜΝΞΟΠΡΣΤΥΦΧΨΩΪΫάέήίΰςϊϋόύώЀЁЂЃ"
    U"ЄЅІЇЈЉЊЋЌЍЎЏАБВГДЕЖЗИЙКЛМНОПРСТУФХЦЧШЩЪЫ"
    U"ЬЭЮЯйѐёѓїќѝўҐḀḁḂḃḄḅḆḇḈḉḊḋḌḍḎḏḐḑḒḓḔḕḖḗḘḙḚ"
    U"ḛḜḝḞḟḠḡḢḣḤḥḦḧḨḩḪḫḬḭḮḯḰḱḲḳḴḵḶḷḸḹḺḻḼḽḾḿṀṁṂ"
    U"ṃṄṅṆṇṈṉṊṋṌṍṎṏṐṑṒṓṔṕṖṗṘṙṚṛṜṝṞṟṠṡṢṣṤṥṦṧṨṩṪ"
    U"ṫṬṭṮṯṰṱṲṳṴṵṶṷṸṹṺṻṼṽṾṿẀẁẂẃẄẅẆẇẈẉẊẋẌẍẎẏẐẑẒ"
    U"ẓẔẕẖẗẘẙẛẞẠạẢảẤấẦầẨẩẪẫẬậẮắẰằẲẳẴẵẶặẸẹẺẻẼẽẾ"
    U"ếỀềỂểỄễỆệỈỉỊịỌọỎỏỐốỒồỔổỖỗỘộỚớỜờỞởỠỡỢợỤụỦ"
    U"ủỨứỪừỬửỮữỰựỲỳỴỵỶỷỸỹがぎぐげござじずぜぞだぢづでどばぱびぴぶぷ"
    U"べぺぼぽゔゞガギグゲゴザジズゼゾダヂヅデドバパビピブプベペボポヴヷヸヹヺ";
static const char32_t plain[] =
    U"aaaaaaæceeeeiiiidnoooooouuuuyþaaaaaaceee"
    U"eiiiidnoooooouuuuyyaaaaaaccccccccddddeee"
    U"eeeeeeegggggggghhhhiiiiiiiiiiĳjjkkllllll"
    U"ŀllnnnnnnŋooooooœrrrrrrssssssssttttttuuu"
    U"uuuuuuuuuwwyyyzzzzzzoouuaaiioouuuuuuuuuu"
    U"aaaaææggkkooooʒʒjggnnaaææooaaaaeeeeiiiio"
    U"ooorrrruuuusstthhaaeeooooooooyyαεηιουωια"
    U"βγδεζηθικλμνξοπρστυφχψωιυαεηιυσιυουωееђг"
    U"єѕііјљњћкиуџабвгдежзииклмнопрстуфхцчшщъы"
    U"ьэюяиеегікиуґaabbbbbbccddddddddddeeeeeee"
    U"eeeffgghhhhhhhhhhiiiikkkkkkllllllllmmmmm"
    U"mnnnnnnnnoooooooopppprrrrrrrrsssssssssst"
    U"tttttttuuuuuuuuuuvvvvwwwwwwwwwwxxxxyyzzz"
    U"zzzhtwyſßaaaaaaaaaaaaaaaaaaaaaaaaeeeeeee"
    U"eeeeeeeeeiiiioooooooooooooooooooooooouuu"
    U"uuuuuuuuuuuyyyyyyyyかきくけこさしすせそたちつてとははひひふふ"
    U"へへほほうゝカキクケコサシスセソタチツテトハハヒヒフフヘヘホホウワヰヱヲ";
static_assert(sizeof letters == sizeof plain);

/* Read one character. A byte that is not UTF-8 stands for itself. */
static char32_t
next_character(const unsigned char **text)
{
    const unsigned char *at = (*text)++;
    const unsigned length = *at >= 0xF0 ? 4 : *at >= 0xE0 ? 3 : *at >= 0xC0 ? 2 : 1;
    char32_t character = *at & (0x7Fu >> length);

    if (length == 1)
        return *at;
    for (unsigned i = 1; i < length; i++) {
        if ((at[i] & 0xC0) != 0x80)
            return *at;
        character = character << 6 | (at[i] & 0x3F);
    }
    *text = at + length;
    return character;
}

static int
compare_characters(const void *a, const void *b)
{
    const char32_t *one = a, *other = b;

    return (*one > *other) - (*one < *other);
}

static char32_t
plain_letter(char32_t character)
{
    const char32_t *found;

    if (character < 0x80)
        return character >= 'A' && character <= 'Z' ? character - 'A' + 'a' : character;
    found = bsearch(&character, letters, sizeof letters / sizeof *letters - 1, sizeof *letters,
        compare_characters);
    return found ? plain[found - letters] : character;
}

static bool
is_accent(char32_t character)
{
    return (character >= 0x300 && character <= 0x36F) || character == 0x3099 || character == 0x309A;
}

/* Return the text as it is compared, ending with 0. It has no more characters than the text has bytes. */
static char32_t *
fold(const char *text)
{
    char32_t *folded = memory_new((strlen(text) + 1) * sizeof *folded), *end = folded;

    for (const unsigned char *at = (const unsigned char *) text; *at;) {
        const unsigned char *first = at;
        const char32_t letter = plain_letter(next_character(&at));
        const char *pair = letter == U'ß' ? "ss"
            : letter == U'æ'              ? "ae"
            : letter == U'œ'              ? "oe"
                                          : "";

        if (*pair && at - first > 1) {
            *end++ = (char32_t) pair[0];
            *end++ = (char32_t) pair[1];
        } else if (letter >= U'가' && letter <= U'힣') { /* The Unicode Standard, section 3.12 */
            const char32_t index = letter - U'가';

            *end++ = 0x1100 + index / (21 * 28);
            *end++ = 0x1161 + index % (21 * 28) / 28;
            if (index % 28 > 0)
                *end++ = 0x11A7 + index % 28;
        } else if (!is_accent(letter)) {
            *end++ = letter;
        }
    }
    return folded;
}

/* After a mismatch, only the last `*` takes one more character, so the time is at most quadratic. */
static bool
has_match(const char32_t *pattern, const char32_t *name)
{
    const bool must_reach_end = *pattern == '*';
    const char32_t *after_star = pattern, *tried = name;

    while (*pattern || (must_reach_end && *name)) {
        if (*pattern == '*') {
            after_star = ++pattern;
            tried = name;
        } else if (*name && (*pattern == '?' || *pattern == *name)) {
            pattern++;
            name++;
        } else if (*tried) {
            pattern = after_star;
            name = ++tried;
        } else {
            return false;
        }
    }
    return true;
}

bool
name_matches(const char *pattern, const char *name)
{
    AUTO_FREE char32_t *folded_pattern = fold(pattern);
    AUTO_FREE char32_t *folded_name = fold(name);

    return has_match(folded_pattern, folded_name);
}
