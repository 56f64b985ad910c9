// Evaluates the JSON object on stdin with the libraries that Flux and Argo CD use. It prints the kstatus result, or the result of
// the Lua script in its argument. With --apply or --force, it applies the object instead.
package main

import (
	"encoding/json"
	"log"
	"os"

	"github.com/fluxcd/cli-utils/pkg/kstatus/status"
	lua "github.com/yuin/gopher-lua"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	luajson "layeh.com/gopher-json"
)

func main() {
	var object json.RawMessage
	check(json.NewDecoder(os.Stdin).Decode(&object))
	out := json.NewEncoder(os.Stdout)
	if len(os.Args) > 1 && (os.Args[1] == "--apply" || os.Args[1] == "--force") {
		check(out.Encode(apply(object, os.Args[1] == "--force")))
	} else if len(os.Args) > 1 {
		check(out.Encode(run(os.Args[1], object)))
	} else {
		check(out.Encode(kstatus(object)))
	}
}

func kstatus(text []byte) status.Status {
	var object unstructured.Unstructured
	check(object.UnmarshalJSON(text))
	result, err := status.Compute(&object)
	check(err)
	return result.Status
}

// Scripts from argocd-cm get no string or math library, so these get none either.
func run(script string, text []byte) json.RawMessage {
	state := lua.NewState(lua.Options{SkipOpenLibs: true})
	defer state.Close()
	lua.OpenBase(state)
	object, err := luajson.Decode(state, text)
	check(err)
	state.SetGlobal("obj", object)
	check(state.DoString(script))
	result, err := luajson.Encode(state.Get(-1))
	check(err)
	return result
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
