package safefile

import "os"

func ownerOf(os.FileInfo) (user, group int, ok bool) { return 0, 0, false }
