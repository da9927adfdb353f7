package main

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// The checker can fail: each of these histories but the good ones has one planted fault, and it must be named.

func n(id uint64) note {
	return note{ID: id, Text: fmt.Sprintf("text %d", id)}
}

func notes(ids ...uint64) (found []note) {
	for _, id := range ids {
		found = append(found, n(id))
	}
	return found
}

func added(call, ret int64, id uint64) *operation {
	return &operation{Kind: "add", Call: call, Return: ret, Outcome: "done", Text: n(id).Text, Notes: notes(id)}
}

func doubtful(call, ret int64, id uint64) *operation {
	return &operation{Kind: "add", Call: call, Return: ret, Outcome: "unknown", Text: n(id).Text}
}

func listed(call, ret int64, ids ...uint64) *operation {
	return &operation{Kind: "list", Call: call, Return: ret, Outcome: "done", Limit: 20, Notes: notes(ids...)}
}

func paged(call, ret int64, limit int, before, next uint64, ids ...uint64) *operation {
	return &operation{Kind: "list", Call: call, Return: ret, Outcome: "done", Limit: limit, Before: before, Next: next,
		Notes: notes(ids...)}
}

func got(call, ret int64, id uint64, ids ...uint64) *operation {
	return &operation{Kind: "get", Call: call, Return: ret, Outcome: "done", ID: id, Notes: notes(ids...)}
}

func refused(call, ret int64, id uint64) *operation {
	return &operation{Kind: "add", Call: call, Return: ret, Outcome: "nothing", Text: n(id).Text}
}

func TestPlantedFaults(t *testing.T) {
	second := added(3, 4, 2)
	second.Notes[0].Text = n(1).Text
	second.Text = n(1).Text
	for _, c := range []struct {
		name, fault string // fault: what the checker must say; empty: nothing
		history     []*operation
	}{
		{"good", "", []*operation{added(1, 2, 1), listed(3, 4, 1), added(5, 8, 2), listed(6, 7, 2, 1), got(9, 10, 2, 2)}},
		{"pages", "", []*operation{added(1, 2, 1), added(3, 4, 2), added(5, 6, 3), paged(7, 8, 2, 0, 2, 3, 2), paged(9, 10, 2, 2, 0, 1)}},
		{"in doubt, and there later", "", []*operation{doubtful(1, 2, 1), listed(3, 4), listed(5, 6, 1)}},
		{"in doubt, and never there", "", []*operation{doubtful(1, 2, 1), listed(3, 4), got(5, 6, 1)}},
		{"in doubt, and written by the second try", "", []*operation{doubtful(1, 2, 1), listed(3, 4), added(5, 6, 1), listed(7, 8, 1)}},
		{"at once, seen by one of two", "", []*operation{added(1, 9, 1), listed(2, 4, 1), listed(3, 8)}},

		{"a lost note", "note 1 is missing", []*operation{added(1, 2, 1), added(3, 4, 2), listed(5, 6, 2)}},
		{"a lost note, looked for", "note 1 is missing", []*operation{added(1, 2, 1), got(3, 4, 1)}},
		{"a note lost after it was seen", "no order", []*operation{doubtful(1, 2, 1), listed(3, 4, 1), listed(5, 6)}},
		{"a doubled note", "one note became two", []*operation{added(1, 2, 1), second, listed(5, 6, 2, 1)}},
		{"a stale read", "note 2 is missing", []*operation{added(1, 2, 1), added(3, 4, 2), listed(5, 6, 1), listed(7, 8, 2, 1)}},
		{"a read that goes back", "no order", []*operation{added(1, 20, 1), listed(2, 3, 1), listed(4, 5)}},
		{"two reads that disagree", "no order",
			[]*operation{added(1, 20, 1), added(1, 20, 2), listed(2, 3, 1), listed(4, 5, 2), listed(21, 22, 2, 1)}},
		{"a list in the wrong order", "no order", []*operation{added(1, 2, 1), added(3, 4, 2), listed(5, 6, 1, 2)}},
		{"numbers in the wrong order", "a wrong order", []*operation{added(1, 2, 2), added(3, 4, 1), listed(5, 6, 2, 1)}},
		{"a page too few", "no order", []*operation{added(1, 2, 1), added(3, 4, 2), paged(5, 6, 1, 0, 0, 2)}},
		{"a note from nowhere", "a note from nowhere", []*operation{added(1, 2, 1), listed(3, 4, 2, 1)}},
		{"a note that was refused", "a note from nowhere", []*operation{refused(1, 2, 1), listed(3, 4, 1)}},
		{"a note before it was sent", "a note from nowhere", []*operation{listed(1, 2, 1), added(3, 4, 1)}},
	} {
		t.Run(c.name, func(t *testing.T) {
			said := strings.Join(check(c.history, time.Minute), "\n")
			if c.fault == "" && said != "" || !strings.Contains(said, c.fault) {
				t.Errorf("expected %q; the checker says %q", c.fault, said)
			}
		})
	}
}
