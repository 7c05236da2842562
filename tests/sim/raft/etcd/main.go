// SPDX-License-Identifier: Apache-2.0

// Runs the scenarios in tests/golden/raft whose case name is "both" on etcd's Raft library, and compares the output
// with that of drover's Raft. The arguments are scenario files, whose syntax scenario_test.cpp documents. Exits with 1
// if the outputs differ.
package main

import (
	"fmt"
	"io"
	"log"
	"os"
	"sort"
	"strings"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

const electionTicks = 1000

type server struct {
	node     *raft.RawNode // nil while the server is down
	disk     *raft.MemoryStorage
	commands []string
	reads    int
}

type scenario struct {
	servers map[uint64]*server
	cut     map[[2]uint64]bool
	silent  map[uint64]bool // servers whose vote requests are dropped, so that another one campaigns first
	output  strings.Builder
}

func id(name string) uint64 { return uint64(name[0]) }

func (s *scenario) start(who uint64) {
	one := s.servers[who]
	one.commands = nil
	node, err := raft.NewRawNode(&raft.Config{
		ID: who, ElectionTick: electionTicks, HeartbeatTick: 1, Storage: one.disk, Applied: 1, MaxSizePerMsg: 150,
		MaxInflightMsgs: 64, CheckQuorum: true, PreVote: true,
		Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
	})
	if err != nil {
		panic(err)
	}
	one.node = node
}

// Delivers messages until the cluster is idle.
func (s *scenario) flow() {
	for moved := true; moved; {
		moved = false
		var messages []*raftpb.Message
		for _, who := range s.ids() {
			one := s.servers[who]
			for one.node != nil && one.node.HasReady() {
				moved = true
				ready := one.node.Ready()
				if !raft.IsEmptyHardState(ready.HardState) {
					_ = one.disk.SetHardState(ready.HardState)
				}
				_ = one.disk.Append(ready.Entries)
				messages = append(messages, ready.Messages...)
				for _, entry := range ready.CommittedEntries {
					if entry.GetType() == raftpb.EntryNormal && len(entry.Data) > 0 {
						one.commands = append(one.commands, string(entry.Data))
					}
				}
				one.reads += len(ready.ReadStates)
				one.node.Advance(ready)
			}
		}
		for _, m := range messages {
			to := s.servers[m.GetTo()]
			asks := m.GetType() == raftpb.MsgPreVote || m.GetType() == raftpb.MsgVote
			if to != nil && to.node != nil && !s.cut[[2]uint64{m.GetFrom(), m.GetTo()}] && !(asks && s.silent[m.GetFrom()]) {
				_ = to.node.Step(m)
			}
		}
	}
}

func (s *scenario) ids() []uint64 {
	var found []uint64
	for who := range s.servers {
		found = append(found, who)
	}
	sort.Slice(found, func(i, j int) bool { return found[i] < found[j] })
	return found
}

func (s *scenario) cutBetween(words []string) {
	group, number, oneWay := map[uint64]int{}, 0, false
	for _, word := range words {
		if word == "|" || word == ">" {
			number++
			oneWay = word == ">"
		} else {
			group[id(word)] = number
		}
	}
	for from, mine := range group {
		for to, other := range group {
			if mine < other || (mine > other && !oneWay) {
				s.cut[[2]uint64{from, to}] = true
			}
		}
	}
}

func (s *scenario) runCommand(words []string) {
	switch words[0] {
	case "cluster":
		var voters []uint64
		for _, name := range words[1:] {
			voters = append(voters, id(name))
		}
		for _, who := range voters {
			disk := raft.NewMemoryStorage()
			first := &raftpb.SnapshotMetadata{
				Index: new(uint64(1)), Term: new(uint64(1)), ConfState: &raftpb.ConfState{Voters: voters},
			}
			_ = disk.ApplySnapshot(&raftpb.Snapshot{Metadata: first})
			s.servers[who] = &server{disk: disk}
			s.start(who)
		}
	case "elect", "impatient":
		chosen := id(words[1])
		for who, one := range s.servers {
			if one.node == nil || who == chosen || words[0] == "impatient" {
				continue
			}
			s.silent[who] = true
			for i := 0; i < electionTicks && one.node.BasicStatus().RaftState != raft.StateLeader; i++ {
				one.node.Tick()
			}
		}
		s.flow()
		_ = s.servers[chosen].node.Campaign()
		s.flow()
		s.silent = map[uint64]bool{}
	case "cut":
		s.cutBetween(words[1:])
	case "heal":
		s.cut = map[[2]uint64]bool{}
	case "committed":
		for _, who := range s.ids() {
			one := s.servers[who]
			if one.node == nil {
				fmt.Fprintf(&s.output, "%c is down\n", rune(who))
				continue
			}
			role := "follows:"
			if one.node.BasicStatus().RaftState == raft.StateLeader {
				role = "leads  :"
			}
			fmt.Fprintf(&s.output, "%c %s\n", rune(who), strings.Join(append([]string{role}, one.commands...), " "))
		}
	default:
		s.runServerCommand(s.servers[id(words[0])], words)
	}
}

func (s *scenario) runServerCommand(one *server, words []string) {
	switch words[1] {
	case "crashes":
		one.node = nil
	case "starts":
		s.start(id(words[0]))
	case "writes":
		for _, command := range words[2:] {
			_ = one.node.Propose([]byte(command))
		}
	case "reads":
		before := one.reads
		one.node.ReadIndex([]byte("read"))
		s.flow()
		fmt.Fprintln(&s.output, map[bool]string{true: "yes", false: "no"}[one.reads > before])
	case "waits":
		for i := 0; i < 2*electionTicks; i++ {
			one.node.Tick()
			s.flow()
		}
	case "hands":
		one.node.TransferLeader(id(words[4]))
	default:
		fmt.Fprintf(&s.output, "'%s' is not supported with etcd\n", strings.Join(words, " "))
	}
}

func play(script string) string {
	s := &scenario{servers: map[uint64]*server{}, cut: map[[2]uint64]bool{}, silent: map[uint64]bool{}}
	for _, line := range strings.Split(strings.TrimSpace(script), "\n") {
		s.runCommand(strings.Split(line, " "))
		s.flow()
	}
	return s.output.String()
}

func main() {
	played, different := 0, 0
	for _, path := range os.Args[1:] {
		text, err := os.ReadFile(path)
		if err != nil {
			log.Fatal(err)
		}
		for _, part := range strings.Split(string(text), "\nboth\n")[1:] {
			script, rest, _ := strings.Cut(part, "----\n")
			expected, _, _ := strings.Cut(rest+"\n", "\n\n")
			played++
			if found := play(script); strings.TrimSpace(found) != strings.TrimSpace(expected) {
				different++
				fmt.Printf("%s: a difference in\n%s---- etcd's Raft\n%s---- ours\n%s\n\n", path, script, found, expected)
			}
		}
	}
	fmt.Printf("%d scenarios run, %d with a difference\n", played, different)
	if different > 0 || played == 0 {
		os.Exit(1)
	}
}
