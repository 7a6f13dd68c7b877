package buckets

import "testing"

// TestPartSize has parts enough for every object, as large as S3 takes them, and
// leaves those that are small enough to the library.
func TestPartSize(t *testing.T) {
	for _, size := range []int64{0, 1, maxParts * defaultPart, maxParts*defaultPart + 1, 1 << 40, 5 << 40} {
		part := int64(partSize(size))
		if (part == 0) != (size <= maxParts*defaultPart) {
			t.Errorf("parts of %d bytes for %d", part, size)
		}
		if part != 0 && (part*maxParts < size || part < defaultPart || part > 5<<30) {
			t.Errorf("%d bytes are no %d parts of %d", size, maxParts, part)
		}
	}
}
