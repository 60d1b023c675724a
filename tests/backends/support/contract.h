#ifndef TESTS_BACKENDS_CONTRACT_H
#define TESTS_BACKENDS_CONTRACT_H

/*
 * contract - every sentence of backends/backend.h as a test. Every kind of backend passes the tests
 * unchanged. A test program defines its subject, and then writes
 *
 *     #define SENTENCE(name, sentence) static void name(void) { contract_##name(&subject); }
 *     #include "tests/backends/support/contract.def"
 *
 * A second include makes the rows of the test table.
 */

#include "tests/backends/support/scene.h"

#define SENTENCE(name, sentence) void contract_##name(const struct subject *);
#include "tests/backends/support/contract.def"

#endif
