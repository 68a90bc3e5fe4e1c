// go-redis with its defaults sends pipelines of GET and INCR: a client of failovers.py.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
)

func main() {
	client := redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + os.Args[1]})
	ctx, key := context.Background(), os.Args[2]
	var ended atomic.Bool
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		ended.Store(true)
	}()
	sent, acknowledged := 0, 0
	for !ended.Load() {
		sent++
		pipeline := client.Pipeline()
		pipeline.Get(ctx, key)
		increment := pipeline.Incr(ctx, key)
		// Each command has its own error.
		_, _ = pipeline.Exec(ctx)
		if increment.Err() == nil {
			acknowledged++
		}
	}
	fmt.Println(redis.Version(), sent, acknowledged)
}
