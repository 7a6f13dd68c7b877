package proc

import (
	"os"
	"slices"
	"strconv"
	"strings"
)

// descendants returns the rows of the table that descend from this process. Unlike the whole table, they
// cost no more on a machine with thousands of processes. It fails if the kernel does not list children.
//
// The kernel's lists can leave a process out while another one exits. Two walks that agree have met no
// such exit, so it also fails if they differ.
func descendants() (rows []process, ok bool) {
	if !hasOwnProc() {
		return nil, false
	}
	first, ok := walkDown()
	if !ok {
		return nil, false
	}
	second, ok := walkDown()
	return second, ok && slices.Equal(first, second)
}

func walkDown() (rows []process, ok bool) {
	for parents := []int{os.Getpid()}; len(parents) > 0; parents = parents[1:] {
		children, ok := childrenOf(parents[0])
		if !ok {
			return nil, false
		}
		for _, pid := range children {
			p, ok := readProcess(pid)
			if !ok {
				return nil, false
			}
			rows = append(rows, p)
		}
		parents = append(parents, children...)
	}
	return rows, true
}

// childrenOf asks each thread of a process, because each lists only the children that it has forked.
func childrenOf(pid int) (children []int, ok bool) {
	folder := "/proc/" + strconv.Itoa(pid) + "/task/"
	threads, err := os.ReadDir(folder)
	if err != nil {
		return nil, false
	}
	for _, thread := range threads {
		list, err := os.ReadFile(folder + thread.Name() + "/children")
		if err != nil {
			return nil, false
		}
		for field := range strings.FieldsSeq(string(list)) {
			child, _ := strconv.Atoi(field) // the kernel writes only numbers
			children = append(children, child)
		}
	}
	return children, true
}
