// Command compat asks Go and the libraries of Vault Agent how template functions behave.
//
//	go run . tables >../../../../agent/template/unicode_tables.inc
//	go run . cases SEED COUNT >FILE
//
// The cases have the format of tests/data/templates/_functions.json. They cover every code point and every Unicode class,
// and COUNT random calls of regular expressions, arithmetic, dates and URLs.
//
// Use the Go release and the libraries that go.mod names, and not the latest ones, because they decide the results.
package main

import (
	"bufio"
	"log"
	"os"
	"strconv"
)

func number(text string) int {
	n, err := strconv.Atoi(text)
	if err != nil {
		log.Fatal(err)
	}
	return n
}

func main() {
	out := bufio.NewWriter(os.Stdout)
	switch {
	case len(os.Args) == 2 && os.Args[1] == "tables":
		writeTables(out)
	case len(os.Args) == 4 && os.Args[1] == "cases":
		writeCases(out, number(os.Args[2]), number(os.Args[3]))
	default:
		log.Fatal("usage: compat tables | compat cases SEED COUNT")
	}
	if err := out.Flush(); err != nil {
		log.Fatal(err)
	}
}
