//go:build !unix

package disk

// chownToDirOwner is a no-op on systems where files inherit their permissions from the directory.
func chownToDirOwner(string) error { return nil }
