/* common/buf.c: text that is put together piece by piece. */
#include "common/buf.h"

#include "common/mem.h"
#include "common/utf8.h"

#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#define BUF_CAP_MIN ((size_t)128)

/* Room for `len` more bytes and a NUL. */
static void reserve(struct buf *b, size_t len)
{
        size_t cap = b->cap;

        if (cap - b->len > len)
                return;
        if (cap < BUF_CAP_MIN)
                cap = BUF_CAP_MIN;
        while (cap <= b->len || cap - b->len <= len)
                cap = cap > SIZE_MAX / 2 ? SIZE_MAX : cap * 2; /* a size that no one has ends in mem_resize() */
        b->data = mem_resize(b->data, cap, 1);
        b->cap = cap;
}

void buf_add(struct buf *b, const void *bytes, size_t len)
{
        reserve(b, len);
        if (len)
                memcpy(b->data + b->len, bytes, len);
        b->len += len;
        b->data[b->len] = '\0';
}

void buf_str(struct buf *b, const char *text)
{
        buf_add(b, text, strlen(text));
}

void buf_char(struct buf *b, char c)
{
        if (b->cap - b->len < 2)
                reserve(b, 1);
        b->data[b->len++] = c;
        b->data[b->len] = '\0';
}

void buf_printf(struct buf *b, const char *fmt, ...)
{
        va_list ap;
        int len;

        reserve(b, BUF_CAP_MIN / 2);
        va_start(ap, fmt);
        len = vsnprintf(b->data + b->len, b->cap - b->len, fmt, ap);
        va_end(ap);
        if (len < 0) {
                b->data[b->len] = '\0';
                return;
        }
        if ((size_t)len >= b->cap - b->len) {
                reserve(b, (size_t)len);
                va_start(ap, fmt);
                vsnprintf(b->data + b->len, b->cap - b->len, fmt, ap);
                va_end(ap);
        }
        b->len += (size_t)len;
}

/* RFC 8259, 7. */
size_t buf_json_escape(const char *text, size_t len, char out[8], size_t *ret_out_len)
{
        static const char plain[] = "\"\\\b\f\n\r\t", letter[] = "\"\\bfnrt";
        unsigned char c = (unsigned char)text[0];
        size_t used = utf8_one(text, len);
        const char *found = c ? strchr(plain, c) : NULL;
        unsigned code = c;

        if (used == 2 && c == 0xc2 && (unsigned char)text[1] < 0xa0)
                code = (unsigned char)text[1];
        else if (used == 0)
                code = 0xfffd;

        if (found) {
                out[0] = '\\';
                out[1] = letter[found - plain];
                *ret_out_len = 2;
        } else if (used == 0 || code < 0x20 || (code >= 0x7f && code < 0xa0)) {
                memcpy(out, "\\u", 2);
                for (unsigned i = 0; i < 4; i++)
                        out[2 + i] = "0123456789abcdef"[code >> (12 - 4 * i) & 0xf];
                *ret_out_len = 6;
        } else {
                memcpy(out, text, used);
                *ret_out_len = used;
        }
        return used ? used : 1;
}

/* Most of most texts: ASCII that stands for itself. Return: how many bytes of it come first. */
static size_t json_plain(const char *text, size_t len)
{
        size_t n = 0;

        while (n < len && text[n] >= 0x20 && text[n] < 0x7f && text[n] != '"' && text[n] != '\\')
                n++;
        return n;
}

void buf_json_str(struct buf *b, const char *text, size_t len)
{
        char out[8];
        size_t out_len;

        buf_char(b, '"');
        for (size_t i = 0; i < len;) {
                size_t plain = json_plain(text + i, len - i);

                if (plain) {
                        buf_add(b, text + i, plain);
                        i += plain;
                        continue;
                }
                i += buf_json_escape(text + i, len - i, out, &out_len);
                buf_add(b, out, out_len);
        }
        buf_char(b, '"');
}

void buf_html(struct buf *b, const char *text, size_t len)
{
        for (size_t i = 0; i < len; i++) {
                switch (text[i]) {
                case '&': buf_str(b, "&amp;"); break;
                case '<': buf_str(b, "&lt;"); break;
                case '>': buf_str(b, "&gt;"); break;
                case '"': buf_str(b, "&quot;"); break;
                case '\'': buf_str(b, "&#39;"); break;
                default: buf_char(b, text[i]);
                }
        }
}

void buf_percent(struct buf *b, const char *text, const char *keep)
{
        for (; *text; text++) {
                char c = *text;

                if ((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || strchr("-._~", c) ||
                    (keep && strchr(keep, c)))
                        buf_char(b, c);
                else
                        buf_printf(b, "%%%02X", (unsigned char)c);
        }
}

void buf_reset(struct buf *b)
{
        b->len = 0;
        if (b->data)
                b->data[0] = '\0';
}

char *buf_take(struct buf *b)
{
        char *text = b->data ? mem_resize(b->data, b->len + 1, 1) : mem_strdup(""); /* it may be kept for long */

        *b = (struct buf)BUF_INIT;
        return text;
}

const char *buf_text(const struct buf *b)
{
        return b->data ? b->data : "";
}

void buf_done(struct buf *b)
{
        mem_free(b->data);
        *b = (struct buf)BUF_INIT;
}
