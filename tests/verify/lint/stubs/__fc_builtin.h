/* tests/verify/lint/stubs/__fc_builtin.h: enough of Frama-C's header to compile and link the proof harnesses without Frama-C. */
#ifndef TESTS_LINT_FC_BUILTIN_H
#define TESTS_LINT_FC_BUILTIN_H

static volatile int frama_c_choice;

#define Frama_C_interval(least, most)    (frama_c_choice ? (least) : (most))
#define Frama_C_long_interval            Frama_C_interval
#define Frama_C_long_long_interval       Frama_C_interval
#define Frama_C_unsigned_long_interval   Frama_C_interval
#define Frama_C_float_interval           Frama_C_interval
#define Frama_C_double_interval          Frama_C_interval
#define Frama_C_make_unknown(bytes, len) ((void)(bytes), (void)(len))

#endif
