package main

import "github.com/anishathalye/porcupine"

// note as the service shows it: the same in every answer.
type note struct {
	ID        uint64 `json:"id"`
	Text      string `json:"text"`
	CreatedAt string `json:"created_at"`
}

// table is what is committed, newest first. It is never changed: the search goes back to older ones.
type table struct {
	note
	older *table
}

func (t *table) with(n note) *table {
	if t == nil || t.ID < n.ID {
		return &table{n, t}
	}
	return &table{t.note, t.older.with(n)}
}

func (t *table) find(id uint64) []note {
	for ; t != nil && t.ID >= id; t = t.older {
		if t.ID == id {
			return []note{t.note}
		}
	}
	return nil
}

// page returns the newest notes before an id (0: of all), and the `before` of the next page (0: there is none).
func (t *table) page(limit int, before uint64) (found []note, next uint64) {
	for ; t != nil; t = t.older {
		if before != 0 && t.ID >= before {
			continue
		}
		if len(found) == limit {
			return found, found[limit-1].ID
		}
		found = append(found, t.note)
	}
	return found, 0
}

func same(a, b []note) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if a[i] != b[i] {
			return false
		}
	}
	return true
}

// service is notesd as a client may believe it to be: one table, each request done at one moment between sending and answer.
var service = porcupine.Model{
	Init: func() interface{} { return (*table)(nil) },
	Step: func(state, input, _ interface{}) (bool, interface{}) {
		t, o := state.(*table), input.(*operation)
		switch o.Kind {
		case "add":
			return true, t.with(o.Notes[0])
		case "get":
			return same(t.find(o.ID), o.Notes), t
		default:
			found, next := t.page(o.Limit, o.Before)
			return same(found, o.Notes) && next == o.Next, t
		}
	},
	// The search compares states that the same operations made. Notes are only added, so the order of those does not matter.
	Equal: func(_, _ interface{}) bool { return true },
}
