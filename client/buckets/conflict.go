package buckets

import (
	"errors"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"gocloud.dev/blob"
)

// conflictCode is S3's response to a conditional write that overlaps with another request for the object.
// That may be an earlier try of the same write.
const conflictCode = "ConditionalRequestConflict"

// retryConflicts makes the client of an S3 bucket send such a write again.
func retryConflicts(b *blob.Bucket) {
	var client *s3.Client
	if b.As(&client) { // a URL can't pass options, so the client is rebuilt in place
		*client = *s3.New(client.Options(), func(o *s3.Options) { o.Retryer = conflictRetryer{o.Retryer} })
	}
}

type conflictRetryer struct{ aws.Retryer }

func (r conflictRetryer) IsErrorRetryable(err error) bool {
	return amazonCode(err) == conflictCode || r.Retryer.IsErrorRetryable(err)
}

func (r conflictRetryer) RetryDelay(attempt int, err error) (time.Duration, error) {
	if amazonCode(err) == conflictCode {
		return time.Duration(attempt) * 100 * time.Millisecond, nil
	}
	return r.Retryer.RetryDelay(attempt, err)
}

// UploadAgain reports whether Create may succeed if it gets the content once more. A conflict ends an
// upload in parts, so sending its last request again doesn't help.
func (e providerError) UploadAgain() bool {
	code := amazonCode(e.cause)
	return code == conflictCode || code == "NoSuchUpload"
}

func amazonCode(err error) string {
	var refusal interface{ ErrorCode() string }
	if errors.As(err, &refusal) {
		return refusal.ErrorCode()
	}
	return ""
}
