package main

import (
	"context"
	"log"
	"os"

	"github.com/fluxcd/pkg/ssa"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// Applies the object with Flux's library. Like a Kustomization, it undoes what kubectl has changed.
func apply(text []byte, force bool) ssa.Action {
	path := os.Getenv("KUBECONFIG")
	if path == "" {
		log.Fatal("KUBECONFIG is not set")
	}
	config, err := clientcmd.BuildConfigFromFlags("", path)
	check(err)
	cluster, err := client.New(config, client.Options{})
	check(err)
	var object unstructured.Unstructured
	check(object.UnmarshalJSON(text))

	options := ssa.DefaultApplyOptions()
	options.Force = force
	options.Cleanup.FieldManagers = []ssa.FieldManager{{Name: "kubectl", OperationType: metav1.ManagedFieldsOperationUpdate}}
	owner := ssa.Owner{Field: "kustomize-controller", Group: "kustomize.toolkit.fluxcd.io"}
	change, err := ssa.NewResourceManager(cluster, nil, owner).Apply(context.Background(), &object, options)
	check(err)
	return change.Action
}
