package buckets

import (
	"context"
	"errors"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

const (
	maxParts     = 10_000  // Amazon's bound on the parts of one upload
	defaultPart  = 8 << 20 // bytes; of the library, for S3 and Azure
	abandonLimit = 10 * time.Second
)

// partSize returns how many bytes each part of an upload of size bytes has, 0
// for the library's choice, which is too small for the largest objects.
func partSize(size int64) int {
	if size <= maxParts*defaultPart {
		return 0
	}
	return int(size/maxParts + 1)
}

// abandon has S3 drop the parts of an upload that ended with err. No object would
// come of them, but they are stored, and charged for, until someone does. The
// library tries it under the upload's context, which is over when Create cancels
// it. There is nothing to do about a failure: the bucket's own rules expire parts.
func (b *Bucket) abandon(ctx context.Context, up upload, err error) {
	var parts interface{ UploadID() string }
	var client *s3.Client
	if up.input == nil || !errors.As(err, &parts) || !b.blob.As(&client) {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abandonLimit)
	defer cancel()
	_, _ = client.AbortMultipartUpload(ctx, &s3.AbortMultipartUploadInput{
		Bucket: up.input.Bucket, Key: up.input.Key, UploadId: aws.String(parts.UploadID()),
	})
}
