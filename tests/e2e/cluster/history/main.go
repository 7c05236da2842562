// SPDX-License-Identifier: Apache-2.0

// Checks a history recorded by clients.py, which has one JSON operation per line. Writes and consistent reads must be
// linearizable (checked by porcupine, per variable). Other reads may return stale values, but never a value whose write
// had not started. On a violation, prints the operation and exits 1.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

// An operation is one read or write of a variable. No two writes use the same value, and an empty value means that the
// variable does not exist.
type operation struct {
	Key    string
	Kind   string // "put", "cas" (writes if the value is Expect), "get" or "old" (a read that may be stale)
	Value  string `json:",omitempty"` // to be written
	Expect string `json:",omitempty"`
	Begin  int64
	End    int64  `json:",omitempty"` // 0 if the outcome is unknown
	Done   bool   `json:",omitempty"` // whether a "cas" succeeded
	Seen   string `json:",omitempty"` // the value returned by a read or a failed "cas"
	Index  uint64 `json:",omitempty"` // the modify index of the value that was written or read
}

func (o operation) String() string {
	text, _ := json.Marshal(o)
	return string(text)
}

var register = porcupine.Model{
	Init: func() interface{} { return "" },
	Step: func(state, input, _ interface{}) (bool, interface{}) {
		now, o := state.(string), input.(operation)
		switch {
		case o.Kind == "get":
			return now == o.Seen, now
		case o.Kind == "put":
			return true, o.Value
		case o.End == 0 && now != o.Expect:
			return true, now
		case o.End == 0 || o.Done:
			return now == o.Expect, o.Value
		default:
			return now != o.Expect && now == o.Seen, now
		}
	},
}

func read(path string) ([]operation, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	var all []operation
	for lines := bufio.NewScanner(file); lines.Scan(); {
		var o operation
		if err := json.Unmarshal(lines.Bytes(), &o); err != nil {
			return nil, fmt.Errorf("%s:%d: %w", path, len(all)+1, err)
		}
		all = append(all, o)
	}
	return all, nil
}

// checkValues checks that each value has the same index on all servers, and was not read before its write started.
func checkValues(all []operation) error {
	written := map[string]operation{"": {}}
	for _, o := range all {
		if o.Value != "" && (o.Kind == "put" || o.End == 0 || o.Done) {
			written[o.Value] = o
		}
	}
	indexes := map[string]uint64{}
	for _, o := range all {
		if o.End == 0 {
			continue
		}
		value := o.Seen
		if o.Kind == "put" || o.Done {
			value = o.Value
		}
		if write, is := written[value]; !is || write.Begin > o.End {
			return fmt.Errorf("nobody had written what it has seen: %v", o)
		}
		if index, is := indexes[value]; is && index != o.Index && value != "" {
			return fmt.Errorf("%q has index %d elsewhere: %v", value, index, o)
		}
		indexes[value] = o.Index
	}
	return nil
}

func checkOrder(all []operation) error {
	var history []porcupine.Operation
	for i, o := range all {
		end := o.End
		if end == 0 {
			end = math.MaxInt64
		}
		if o.Kind != "old" {
			history = append(history, porcupine.Operation{ClientId: i, Input: o, Call: o.Begin, Return: end})
		}
	}
	result, info := porcupine.CheckOperationsVerbose(register, history, time.Minute)
	if result == porcupine.Ok {
		return nil
	}
	if result == porcupine.Unknown {
		return fmt.Errorf("%d operations are too many to find an order for within a minute", len(history))
	}
	var longest []int
	for _, some := range info.PartialLinearizations()[0] {
		if len(some) > len(longest) {
			longest = some
		}
	}
	placed := map[int]bool{}
	text := "no order explains it; the longest that begins well ends with"
	for i, id := range longest {
		placed[id] = true
		if i >= len(longest)-5 {
			text += fmt.Sprintf("\n  %v", history[id].Input)
		}
	}
	text += "\nand has no place for"
	for id := range history {
		if !placed[id] && history[id].Return != math.MaxInt64 {
			return fmt.Errorf("%s\n  %v", text, history[id].Input)
		}
	}
	return fmt.Errorf("%s", text)
}

func main() {
	all, err := read(os.Args[1])
	if err != nil {
		fmt.Println(err)
		os.Exit(2)
	}
	keys := map[string][]operation{}
	for _, o := range all {
		keys[o.Key] = append(keys[o.Key], o)
	}
	bad := 0
	for key, some := range keys {
		for _, check := range []func([]operation) error{checkValues, checkOrder} {
			if err := check(some); err != nil {
				fmt.Printf("%s: %v\n", key, err)
				bad = 1
			}
		}
	}
	fmt.Printf("%d operations on %d variables\n", len(all), len(keys))
	os.Exit(bad)
}
