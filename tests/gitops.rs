//! What Argo CD and Flux make of the objects.
