package s3server

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"mime"
	"mime/multipart"
	"strings"

	"github.com/gofiber/fiber/v3"
	"github.com/versity/versitygw/auth"
	"github.com/versity/versitygw/s3err"
)

// unsignedFormMax is how many bytes of a form are received before its signature is checked.
const unsignedFormMax = 1 << 20

// formMax bounds an upload from an HTML form, bytes. A PUT has the same bound.
const formMax int64 = 5 << 30

// spoolForm receives an HTML form, with its file in a temporary file, and passes it on as a
// plainForm. The library would read fields of any size, and take those after the file for content.
func spoolForm(c fiber.Ctx, length int, accounts *iam) error {
	if int64(length) > formMax {
		return s3err.GetEntityTooLargeErr(int64(length), formMax)
	}
	_, params, _ := mime.ParseMediaType(c.Get("Content-Type"))
	boundary, body := params["boundary"], c.Request().BodyStream()
	if boundary == "" { // the library refuses it
		return nil
	}
	if length > unsignedFormMax {
		var head bytes.Buffer
		fields := fieldsBeforeFile(io.TeeReader(io.LimitReader(body, unsignedFormMax), &head), boundary)
		if err := accounts.checkForm(fields); err != nil {
			return err
		}
		body = io.MultiReader(&head, body)
	}
	form, err := multipart.NewReader(body, boundary).ReadForm(1 << 20) // and 10 MiB of fields
	if err != nil {
		return s3err.GetAPIError(s3err.ErrMalformedPOSTRequest)
	}
	_, _ = io.Copy(io.Discard, body) // what follows the form must not be taken for a request
	amend(c.RequestCtx(), func(c fiber.Ctx) {
		c.Request().ResetBody() // closes the file
		_ = form.RemoveAll()    // the reply does not depend on it
	})
	plain, size, err := plainForm(form, boundary)
	if err == nil {
		c.Request().SetBodyStream(plain, size)
	}
	return err
}

// fieldsBeforeFile returns the fields by their names in lower case, as far as it can read them.
func fieldsBeforeFile(body io.Reader, boundary string) map[string]string {
	fields, parts := map[string]string{}, multipart.NewReader(body, boundary)
	for {
		part, err := parts.NextPart()
		if err != nil || strings.EqualFold(part.FormName(), "file") {
			return fields
		}
		value, _ := io.ReadAll(part) // a field that is cut short fails the check
		fields[strings.ToLower(part.FormName())] = string(value)
	}
}

// checkForm checks that an account has signed the policy of a form (Signature Version 4). The library
// checks the policy itself, but only when the form is spooled.
func (i *iam) checkForm(fields map[string]string) error {
	name, scope, _ := strings.Cut(fields["x-amz-credential"], "/")
	account, err := i.GetUserAccount(name)
	if errors.Is(err, auth.ErrNoSuchUser) {
		return s3err.GetAPIError(s3err.ErrAccessDenied)
	}
	if err != nil {
		return err
	}
	sum := []byte("AWS4" + account.Secret)
	for _, text := range append(strings.SplitN(scope, "/", 4), fields["policy"]) {
		mac := hmac.New(sha256.New, sum)
		mac.Write([]byte(text))
		sum = mac.Sum(nil)
	}
	if !hmac.Equal(hex.AppendEncode(nil, sum), []byte(fields["x-amz-signature"])) {
		return s3err.GetAPIError(s3err.ErrSignatureDoesNotMatch)
	}
	return nil
}
