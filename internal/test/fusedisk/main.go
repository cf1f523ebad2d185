// Command fusedisk mounts a FUSE file system whose write-back can fail, for the fault injection in
// internal/test/faults:
//
//	fusedisk DIRECTORY MOUNTPOINT ERRNO-FILE
//
// It mirrors DIRECTORY at MOUNTPOINT with a write-back cache in the kernel. While ERRNO-FILE exists,
// every write-back fails with the error number in that file. SIGTERM unmounts the file system.
package main

import (
	"log"
	"os"
	"os/signal"
	"strconv"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: fusedisk DIRECTORY MOUNTPOINT ERRNO-FILE")
	}
	if err := serve(os.Args[1], os.Args[2], os.Args[3]); err != nil {
		log.Fatal(err)
	}
}

func serve(dir, mountpoint, errnoFile string) error {
	end := make(chan os.Signal, 1)
	signal.Notify(end, syscall.SIGTERM)
	root, err := fs.NewLoopbackRoot(dir)
	if err != nil {
		return err
	}
	server, err := fuse.NewServer(failingFS{fs.NewNodeFS(root, &fs.Options{}), errnoFile}, mountpoint, &fuse.MountOptions{
		DirectMount: true, FsName: "proof", ExtraCapabilities: fuse.CAP_WRITEBACK_CACHE, DisabledCapabilities: fuse.CAP_PASSTHROUGH,
	})
	if err != nil {
		return err
	}
	go server.Serve()
	<-end
	return server.Unmount()
}

// failingFS wraps a file system so that its writes can be made to fail.
type failingFS struct {
	fuse.RawFileSystem
	errnoFile string // path of the file that contains the error number
}

// Open also opens write-only files for reading, because a kernel with a write-back cache reads from
// them to fill partially written pages.
func (f failingFS) Open(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	in.Flags = alsoForReading(in.Flags)
	return f.RawFileSystem.Open(cancel, in, out)
}

func (f failingFS) Create(cancel <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	in.Flags = alsoForReading(in.Flags)
	return f.RawFileSystem.Create(cancel, in, name, out)
}

func alsoForReading(flags uint32) uint32 {
	if flags&syscall.O_ACCMODE == syscall.O_WRONLY {
		return flags&^syscall.O_ACCMODE | syscall.O_RDWR
	}
	return flags
}

func (f failingFS) Writev(cancel <-chan struct{}, in *fuse.WriteIn, data [][]byte) (uint32, fuse.Status) {
	if text, err := os.ReadFile(f.errnoFile); err == nil {
		errno, err := strconv.Atoi(string(text))
		if err != nil { // the file has been created, but not yet written
			return 0, fuse.EIO
		}
		return 0, fuse.Status(errno)
	}
	return f.RawFileSystem.Writev(cancel, in, data)
}
