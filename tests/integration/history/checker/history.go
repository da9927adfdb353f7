package main

import (
	"fmt"
	"sort"
	"time"

	"github.com/anishathalye/porcupine"
)

// operation is one request and what came of it. Times: microseconds of one clock.
type operation struct {
	Client  int    `json:"client"`
	Kind    string `json:"kind"` // add, get, list
	Call    int64  `json:"call"`
	Return  int64  `json:"return"`
	Outcome string `json:"outcome"` // done; unknown: it may have been carried out, or may be later; nothing: certainly not
	Text    string `json:"text"`    // add
	ID      uint64 `json:"id"`      // get
	Limit   int    `json:"limit"`   // list
	Before  uint64 `json:"before"`  // list
	Next    uint64 `json:"next"`    // list, answered
	Notes   []note `json:"notes"`   // answered
}

const never = int64(1) << 62

func (o *operation) String() string {
	what := o.Kind
	switch o.Kind {
	case "add":
		what = fmt.Sprintf("add %q", o.Text)
	case "get":
		what = fmt.Sprintf("get %d", o.ID)
	case "list":
		what = fmt.Sprintf("list limit=%d before=%d", o.Limit, o.Before)
	}
	end := "open"
	if o.Return != never {
		end = fmt.Sprintf("%.6f", float64(o.Return)/1e6)
	}
	return fmt.Sprintf("client %d, %.6f to %s s: %s", o.Client, float64(o.Call)/1e6, end, what)
}

// writes finds, for each note that anybody saw, the one moment at which it was committed: after the first request that may have
// written it was sent (a client may repeat one), and before the first answer that shows it.
func writes(history []*operation) (found map[string]*operation, faults []string) {
	sent := map[string]*operation{}
	for _, o := range history {
		if o.Kind != "add" || o.Outcome == "nothing" {
			continue
		}
		if first := sent[o.Text]; first == nil || o.Call < first.Call {
			sent[o.Text] = &operation{Client: o.Client, Kind: "add", Call: o.Call, Return: never, Text: o.Text}
		}
	}
	found = map[string]*operation{}
	for _, o := range history {
		for _, n := range o.Notes {
			w := sent[n.Text]
			switch {
			case w == nil || o.Return < w.Call:
				faults = append(faults, fmt.Sprintf("a note from nowhere: %v shows %v, which nobody had sent", o, n))
				continue
			case w.Notes == nil:
				w.Notes = []note{n}
				found[n.Text] = w
			case w.Notes[0] != n:
				faults = append(faults, fmt.Sprintf("one note became two: %v shows %v; elsewhere it is %v", o, n, w.Notes[0]))
			}
			if o.Return < w.Return {
				w.Return = o.Return
			}
		}
	}
	return found, faults
}

// misplaced finds notes whose numbers, by which lists are ordered, contradict the order in which they were written.
func misplaced(written map[string]*operation) (faults []string) {
	byCall, byReturn := []*operation{}, []*operation{}
	for _, w := range written {
		byCall, byReturn = append(byCall, w), append(byReturn, w)
	}
	sort.Slice(byCall, func(i, j int) bool { return byCall[i].Call < byCall[j].Call })
	sort.Slice(byReturn, func(i, j int) bool { return byReturn[i].Return < byReturn[j].Return })
	var newest *operation
	for _, w := range byCall {
		for len(byReturn) > 0 && byReturn[0].Return < w.Call {
			if newest == nil || byReturn[0].Notes[0].ID > newest.Notes[0].ID {
				newest = byReturn[0]
			}
			byReturn = byReturn[1:]
		}
		if newest != nil && newest.Notes[0].ID > w.Notes[0].ID {
			faults = append(faults, fmt.Sprintf("a wrong order: %v became note %d, though %v was note %d already", w, w.Notes[0].ID,
				newest, newest.Notes[0].ID))
		}
	}
	return faults
}

// explain says what is odd about an answer that no order of the requests can give.
func explain(o *operation, written map[string]*operation) string {
	text := fmt.Sprintf("%v: no order of the requests explains its answer", o)
	shown := map[uint64]bool{}
	for _, n := range o.Notes {
		shown[n.ID] = true
	}
	for _, w := range written {
		id := w.Notes[0].ID
		isAsked := o.Kind == "get" && id == o.ID || o.Kind == "list" && (o.Before == 0 || id < o.Before) && id >= o.Next
		if isAsked && !shown[id] && w.Return < o.Call {
			text += fmt.Sprintf("\n    note %d is missing, which was there before (%v)", id, w)
		}
	}
	return text
}

// check returns what is wrong with a history; nothing: each answer can be explained.
func check(history []*operation, patience time.Duration) (faults []string) {
	written, faults := writes(history)
	faults = append(faults, misplaced(written)...)
	if len(faults) > 0 {
		return faults
	}
	all := []*operation{}
	for _, w := range written {
		all = append(all, w)
	}
	for _, o := range history {
		if o.Kind != "add" && o.Outcome == "done" {
			all = append(all, o)
		}
	}
	// What returned first stands first; a note before the answer that showed it.
	sort.Slice(all, func(i, j int) bool {
		if all[i].Return != all[j].Return {
			return all[i].Return < all[j].Return
		}
		return all[i].Kind == "add" && all[j].Kind != "add"
	})
	result := linearize(all, patience)
	if result == porcupine.Unknown {
		return []string{fmt.Sprintf("undecided after %v", patience)}
	}
	if result == porcupine.Ok {
		return nil
	}
	// The shortest beginning of the history that is wrong ends in the answer that makes it so.
	wrong := sort.Search(len(all), func(i int) bool { return linearize(all[:i+1], patience) != porcupine.Ok })
	return []string{explain(all[wrong], written)}
}

func linearize(operations []*operation, patience time.Duration) porcupine.CheckResult {
	history := []porcupine.Operation{}
	for _, o := range operations {
		history = append(history, porcupine.Operation{ClientId: o.Client, Input: o, Call: o.Call, Return: o.Return})
	}
	return porcupine.CheckOperationsTimeout(service, history, patience)
}
