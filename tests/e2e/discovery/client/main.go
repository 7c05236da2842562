// SPDX-License-Identifier: Apache-2.0

// Queries services with Consul's Go client, and prints each decoded response as a line of JSON.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/hashicorp/consul/api/v2"
)

func show(what string, value interface{}, err error) {
	if err != nil {
		value = err.Error()
	}
	text, _ := json.Marshal(map[string]interface{}{what: value})
	fmt.Println(string(text))
}

// addresses returns the address, port and health of each instance.
func addresses(entries []*api.ServiceEntry) []string {
	list := []string{}
	for _, entry := range entries {
		list = append(list, fmt.Sprintf("%s:%d %s", entry.Service.Address, entry.Service.Port, entry.Checks.AggregatedStatus()))
	}
	return list
}

func main() {
	config := api.DefaultConfig()
	config.Address = os.Args[1]
	client, err := api.NewClient(config)
	if err != nil {
		panic(err)
	}
	self, err := client.Agent().Self()
	show("self", self["Config"]["Datacenter"], err)
	datacenters, err := client.Catalog().Datacenters()
	show("datacenters", datacenters, err)
	nodes, _, err := client.Catalog().Nodes(nil)
	show("nodes", len(nodes), err)
	services, _, err := client.Catalog().Services(nil)
	show("services", services, err)
	instances, _, err := client.Catalog().Service("web", "v1", nil)
	show("instances", len(instances), err)
	all, _, err := client.Health().Service("web", "", false, nil)
	show("all", addresses(all), err)
	passing, meta, err := client.Health().Service("web", "", true, nil)
	show("passing", addresses(passing), err)
	filtered, _, err := client.Health().Service("web", "", false, &api.QueryOptions{Filter: `"blue" in Service.Tags`})
	show("filtered", addresses(filtered), err)
	checks, _, err := client.Health().State("critical", nil)
	show("critical", len(checks), err)
	node, _, err := client.Catalog().Node(nodes[0].Node, nil)
	show("node", len(node.Services), err)
	_, _, err = client.KV().Get("a", nil)
	show("kv", nil, err)
	show("waiting", true, nil)
	changed, _, err := client.Health().Service("web", "", true, &api.QueryOptions{WaitIndex: meta.LastIndex, WaitTime: time.Minute})
	show("changed", addresses(changed), err)
}
