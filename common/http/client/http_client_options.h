/*
 * common/http/client/http_client_options.h: the libcurl options that are newer than 7.76, the oldest supported release.
 *
 * Option numbers are part of libcurl's ABI, so a program built with older headers can use them too. A library that lacks an
 * option returns CURLE_UNKNOWN_OPTION, and the caller falls back at run time.
 */
#ifndef COMMON_HTTP_CLIENT_OPTIONS_H
#define COMMON_HTTP_CLIENT_OPTIONS_H

#include <curl/curl.h>

#if !CURL_AT_LEAST_VERSION(7, 80, 0)
#define CURLOPT_PREREQFUNCTION   ((CURLoption)(CURLOPTTYPE_FUNCTIONPOINT + 312))
#define CURLOPT_PREREQDATA       ((CURLoption)(CURLOPTTYPE_OBJECTPOINT + 313))
#define CURLOPT_MAXLIFETIME_CONN ((CURLoption)(CURLOPTTYPE_LONG + 314))
#define CURL_PREREQFUNC_OK       0
#define CURL_PREREQFUNC_ABORT    1
#endif
#if !CURL_AT_LEAST_VERSION(7, 84, 0)
#define CURLINFO_CAPATH ((CURLINFO)(CURLINFO_STRING + 62))
#endif
#if !CURL_AT_LEAST_VERSION(7, 85, 0)
#define CURLOPT_PROTOCOLS_STR ((CURLoption)(CURLOPTTYPE_OBJECTPOINT + 318))
#endif
#if !CURL_AT_LEAST_VERSION(7, 87, 0)
#define CURLOPT_CA_CACHE_TIMEOUT ((CURLoption)(CURLOPTTYPE_LONG + 321))
#define CURLOPT_QUICK_EXIT       ((CURLoption)(CURLOPTTYPE_LONG + 322))
#endif
#if !CURL_AT_LEAST_VERSION(8, 20, 0)
#define CURLMOPT_QUICK_EXIT ((CURLMoption)(CURLOPTTYPE_LONG + 21))
#endif

#endif
