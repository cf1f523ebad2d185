//go:build !unix

package disk

// giveToOwner does nothing on systems where a file inherits its access rights from its directory.
func chownToDirOwner(string) error { return nil }
