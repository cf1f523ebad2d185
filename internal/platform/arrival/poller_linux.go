package arrival

import (
	"os"

	"golang.org/x/sys/unix"
)

// poller is an edge-triggered epoll set that is only polled, never waited on. The kernel lists the
// sockets in the order in which they became readable, and removes a socket when it is closed.
type poller struct {
	fd     int
	events []unix.EpollEvent // buffer for epoll_wait; nil while no epoll descriptor is open
}

func (p *poller) add(fd int) error {
	if p.events == nil {
		set, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
		if err != nil {
			return os.NewSyscallError("epoll_create1", err)
		}
		p.fd, p.events = set, make([]unix.EpollEvent, 256)
	}
	event := unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLRDHUP | unix.EPOLLET, Fd: int32(fd)}
	return os.NewSyscallError("epoll_ctl", unix.EpollCtl(p.fd, unix.EPOLL_CTL_ADD, fd, &event))
}

// poll calls the ready function for each socket that has become readable since the last poll and is
// still readable.
func (p *poller) poll(ready func(fd int, hungUp bool)) {
	for p.events != nil {
		n, err := unix.EpollWait(p.fd, p.events, 0)
		if err == unix.EINTR {
			continue
		}
		if err != nil {
			panic(os.NewSyscallError("epoll_wait", err)) // only invalid arguments cause other errors
		}
		for _, event := range p.events[:n] {
			ready(int(event.Fd), event.Events&(unix.EPOLLRDHUP|unix.EPOLLHUP) != 0)
		}
		if n < len(p.events) {
			return
		}
	}
}

func (p *poller) close() {
	_ = unix.Close(p.fd) // closing an epoll descriptor cannot lose data, so ignore the error
	p.events = nil
}

// hasInput reports whether a connection's receive buffer contains data. It returns true on error.
func hasInput(fd int) bool {
	n, err := unix.IoctlGetInt(fd, unix.SIOCINQ)
	return err != nil || n > 0
}

// isReadable reports whether a listener's accept queue is not empty. It returns true on error.
func isReadable(fd int) bool {
	for {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		if err != unix.EINTR {
			return err != nil || n > 0
		}
	}
}
