// go-redis with its defaults. See ../../writer.py for the protocol.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"

	"github.com/redis/go-redis/v9"
)

func connect(mode string, ports []string) redis.Cmdable {
	var nodes []string
	for _, port := range ports {
		nodes = append(nodes, "127.0.0.1:"+port)
	}
	switch mode {
	case "cluster":
		return redis.NewClusterClient(&redis.ClusterOptions{Addrs: nodes})
	case "cluster-replicas":
		return redis.NewClusterClient(&redis.ClusterOptions{Addrs: nodes, ReadOnly: true})
	case "sentinel":
		options := redis.FailoverOptions{MasterName: "mymaster", SentinelAddrs: nodes}
		return redis.NewFailoverClient(&options)
	default:
		return redis.NewClient(&redis.Options{Addr: nodes[0]})
	}
}

func run(client redis.Cmdable, request string, keys []string) any {
	ctx := context.Background()
	switch request {
	case "write":
		return describe(client.HSet(ctx, keys[0], "name", keys[0]).Result())
	case "read":
		return describe(client.HMGet(ctx, keys[0], "name").Result())
	default:
		return pipeline(ctx, client, keys)
	}
}

func pipeline(ctx context.Context, client redis.Cmdable, keys []string) any {
	pipe := client.Pipeline()
	var reads []*redis.SliceCmd
	for _, key := range keys {
		reads = append(reads, pipe.HMGet(ctx, key, "name"))
	}
	// If it gets no connection, only Exec may have the error.
	if _, err := pipe.Exec(ctx); err != nil {
		return describe(nil, err)
	}
	var replies []any
	for _, read := range reads {
		replies = append(replies, describe(read.Result()))
	}
	return replies
}

func describe(reply any, err error) any {
	if err != nil {
		return map[string]string{"error": err.Error()}
	}
	return reply
}

func main() {
	client := connect(os.Args[1], os.Args[2:])
	fmt.Println(redis.Version())
	output := json.NewEncoder(os.Stdout)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Fields(lines.Text())
		if err := output.Encode(run(client, words[0], words[1:])); err != nil {
			panic(err)
		}
	}
}
