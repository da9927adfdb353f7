// Reads a lease and both versions of KV with Vault's own Go client, tries a write, and prints what came of it.
// Arguments: the lease's path, the mounts of KV 1 and 2. The address is VAULT_ADDR.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"

	"github.com/hashicorp/vault/api"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	const name = "notes/dbinfo"
	ctx, client := context.Background(), must(api.NewClient(nil))
	fmt.Printf("%s\n", must(json.Marshal(map[string]any{
		"sealed": must(client.Sys().Health()).Sealed,
		"creds":  must(client.Logical().Read(os.Args[1])).Data,
		"kv1":    must(client.KVv1(os.Args[2]).Get(ctx, name)).Data,
		"kv2":    must(client.KVv2(os.Args[3]).Get(ctx, name)).Data,
		"write":  fmt.Sprint(client.KVv1(os.Args[2]).Put(ctx, name, map[string]any{"a": "b"})),
	})))
}
