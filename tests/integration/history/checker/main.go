// checker FILE: is there an order of the requests in a history that explains all answers of notesd? The search is porcupine's.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"time"
)

func read(from io.Reader) (history []*operation, err error) {
	lines := json.NewDecoder(bufio.NewReader(from))
	for {
		o := &operation{}
		if err = lines.Decode(o); err == io.EOF {
			return history, nil
		} else if err != nil {
			return nil, err
		}
		history = append(history, o)
	}
}

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: checker FILE")
		os.Exit(2)
	}
	file, err := os.Open(os.Args[1])
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	history, err := read(file)
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", os.Args[1], err)
		os.Exit(2)
	}
	begin := time.Now()
	faults := check(history, 2*time.Minute)
	for _, fault := range faults {
		fmt.Println(fault)
	}
	fmt.Printf("%d operations, %d faults; checked in %.1f s\n", len(history), len(faults), time.Since(begin).Seconds())
	if len(faults) > 0 {
		os.Exit(1)
	}
}
