// A separate module, so that the main module does not require go-fuse.
module holdfast/internal/test/fusedisk

go 1.26.0

require github.com/hanwen/go-fuse/v2 v2.12.1

require golang.org/x/sys v0.49.0 // indirect
