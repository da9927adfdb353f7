/* app/http/hosts.h: by which names clients may call this server: a web page must not reach it under a name of its own making. */
#ifndef APP_HOSTS_H
#define APP_HOSTS_H

#include <stdbool.h>
#include <stddef.h>

struct hosts;
struct tls;

struct hosts *hosts_new(char *const *allowed, size_t len, const struct tls *tls); /* copies; tls: borrowed, NULL: none */
struct hosts *hosts_free(struct hosts *h);
/*
 * Without configured names, IP addresses and the names of this machine and of the certificate are allowed. Otherwise only the
 * configured names are, and on a loopback listener also those of this machine and of the certificate.
 * host: a Host field, with or without a port. Return: false means 421 (RFC 9110, 15.5.20).
 */
bool hosts_allow(const struct hosts *h, const char *host, bool on_loopback);
bool hosts_is_localhost(const char *host); /* a Host field, NULL: none: "localhost" or a name below it (RFC 6761, 6.3) */
/* Is an origin ("https://notes.example:8443") the host that was called, over the scheme that we see or better? */
bool hosts_is_own_origin(const char *origin, const char *host, bool is_tls);

#endif
