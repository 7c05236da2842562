// SPDX-License-Identifier: Apache-2.0
// Generates random templates from a seed, renders them with text/template, and prints one JSON line each for
// template_probe. Uses only features of Go 1.19.
package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand"
	"os"
	"strconv"
	"strings"
	"text/template"
)

const data = `{"a": 1, "b": 2.5, "s": "te xt", "t": "", "l": [1, "x", null, [2, 3]], "e": [], "big": 1000000,
	"m": {"k": "v", "n": {"d": true, "z": null}}, "yes": true, "no": false}`

type maker struct {
	r     *rand.Rand
	vars  []string
	depth int
}

func (m *maker) pick(words ...string) string { return words[m.r.Intn(len(words))] }

func (m *maker) operand() string {
	m.depth++
	defer func() { m.depth-- }()
	if m.depth < 4 && m.r.Intn(4) == 0 {
		return "(" + m.pipeline() + ")" + m.pick("", "", "", ".k", ".d")
	}
	if len(m.vars) > 0 && m.r.Intn(4) == 0 {
		return m.vars[m.r.Intn(len(m.vars))]
	}
	return m.pick(".", "$", ".a", ".b", ".s", ".t", ".l", ".e", ".m", ".m.k", ".m.n.d", ".m.n.z", ".none", ".big", ".yes", ".no",
		"1", "0", "-7", "2.5", "1e3", "0x1F", "017", "1_000", "'x'", `"str"`, "`raw`", `"q\"\n\u00e9"`, `""`, "true", "false", "nil")
}

func (m *maker) command() string {
	name := m.pick("", "", "", "print", "println", "len", "index", "slice", "eq", "ne", "lt", "le", "gt", "ge", "and", "or", "not",
		"html", "js", "urlquery", "printf")
	switch name {
	case "":
		return m.operand()
	case "printf":
		format := ""
		for i := m.r.Intn(3); i >= 0; i-- {
			format += m.pick("%", "%-", "%+", "% ", "%6", "%-6", "%.2", "%7.3") +
				m.pick("v", "s", "d", "q", "x", "X", "o", "b", "c", "U", "t", "T", "f", "e", "g", "G", "%") + m.pick("", " ", "|", "é", "%#v")
		}
		return "printf " + strconv.Quote(format) + " " + m.operand() + m.pick("", " "+m.operand())
	case "len", "not":
		return name + " " + m.operand()
	case "index", "slice":
		return name + " " + m.pick(".l", ".m", ".s", m.operand()) + " " + m.pick("0", "1", "3", `"k"`, m.operand())
	}
	return name + " " + m.operand() + " " + m.operand()
}

func (m *maker) pipeline() string {
	text := m.command()
	for m.r.Intn(4) == 0 {
		text += " | " + m.pick("print", "len", "not", "html", "js", "eq 1", `printf "%v"`, "and 1", "or 0", "index .m")
	}
	return text
}

func (m *maker) action(text string) string {
	return m.pick("{{", "{{ ", "{{- ") + text + m.pick("}}", " }}", " -}}")
}

func (m *maker) body() string {
	m.depth++
	defer func(vars int) { m.depth--; m.vars = m.vars[:vars] }(len(m.vars))
	text := ""
	for i := m.r.Intn(4); i >= 0; i-- {
		text += m.pick("", "text", " \n ", "\t", "}}", "${X} ")
		kind := m.r.Intn(9)
		if m.depth > 3 {
			kind = 0
		}
		switch kind {
		case 5:
			name := fmt.Sprintf("$v%d", len(m.vars))
			text += m.action(name + " := " + m.pipeline())
			m.vars = append(m.vars, name)
		case 6, 7:
			text += m.action(m.pick("if ", "with ")+m.pipeline()) + m.body()
			if m.r.Intn(2) == 0 {
				text += m.action("else") + m.body()
			}
			text += m.action("end")
		case 8:
			vars := len(m.vars)
			head := m.pick("", "$i := ", "$i, $x := ")
			if head != "" {
				m.vars = append(m.vars, "$i")
			}
			text += m.action("range " + head + m.pick(".l", ".m", ".e", m.pipeline()))
			text += m.body() + m.pick("", m.action("else")+"none") + m.action("end")
			m.vars = m.vars[:vars]
		default:
			text += m.action(m.pipeline())
		}
	}
	return text
}

func main() {
	seed, _ := strconv.ParseInt(os.Args[1], 10, 64)
	count, _ := strconv.Atoi(os.Args[2])
	var dot any
	if err := json.Unmarshal([]byte(data), &dot); err != nil {
		panic(err)
	}
	out := json.NewEncoder(os.Stdout)
	m := &maker{r: rand.New(rand.NewSource(seed))}
	for i := 0; i < count; i++ {
		text := m.body()
		made, failed := "", ""
		t, err := template.New("").Option("missingkey=zero").Parse(text)
		if err == nil {
			var b bytes.Buffer
			err = t.Execute(&b, dot)
			made = b.String()
		}
		if err != nil {
			made, failed = "", strings.ToValidUTF8(err.Error(), "?")
		}
		if err := out.Encode(map[string]string{"template": text, "data": data, "text": made, "error": failed}); err != nil {
			panic(err)
		}
	}
}
