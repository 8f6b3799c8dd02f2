package s3server

import (
	"bytes"
	"io"
	"maps"
	"mime/multipart"
	"slices"
	"strings"

	"github.com/versity/versitygw/s3err"
)

const (
	// fileNameVariable, in any field of a form, stands for the name of the form's file.
	fileNameVariable = "${filename}"
	// fieldsMax bounds the fields of a form together, after the variable is replaced, bytes.
	fieldsMax = 11 << 20
)

var errLongFields = invalidArgument("The fields of the form are too long; send the content in the field \"file\"")

// formField is a part of a form. Some clients give each one a file name.
type formField struct {
	name string
	text string // if file is nil
	file *multipart.FileHeader
}

func (f *formField) open() (_ io.ReadCloser, size int, _ error) {
	if f.file == nil {
		return io.NopCloser(strings.NewReader(f.text)), len(f.text), nil
	}
	r, err := f.file.Open()
	return r, int(f.file.Size), err
}

// fileName returns the name without the directories, which some browsers on Windows send.
func (f *formField) fileName() string {
	if f.file == nil {
		return ""
	}
	return f.file.Filename[strings.LastIndexAny(f.file.Filename, `/\`)+1:]
}

// value returns the text with fileNameVariable replaced, if that has at most limit bytes.
func (f *formField) value(fileName string, limit int) (string, error) {
	r, size, err := f.open()
	if err != nil {
		return "", err
	}
	defer r.Close()
	if size > limit {
		return "", errLongFields
	}
	text, err := io.ReadAll(r)
	switch n := bytes.Count(text, []byte(fileNameVariable)); {
	case n > 0 && fileName == "" && strings.EqualFold(f.name, "key"): // all such uploads would replace each other
		return "", invalidArgument("The key has " + fileNameVariable + ", but the file has no name")
	case int64(n)*int64(len(fileName)) > int64(limit-size):
		return "", errLongFields
	}
	return strings.ReplaceAll(string(text), fileNameVariable, fileName), err
}

// splitForm finds the content of a form: the field "file", or else the only one with a file name.
func splitForm(form *multipart.Form) (content formField, fields []formField, _ error) {
	for _, name := range slices.Sorted(maps.Keys(form.Value)) {
		for _, text := range form.Value[name] {
			fields = append(fields, formField{name: name, text: text})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(form.File)) {
		for _, file := range form.File[name] {
			fields = append(fields, formField{name: name, file: file})
		}
	}
	isContent := func(f formField) bool { return strings.EqualFold(f.name, "file") }
	if !slices.ContainsFunc(fields, isContent) {
		isContent = func(f formField) bool { return f.file != nil }
	}
	at := slices.IndexFunc(fields, isContent)
	if at < 0 || slices.ContainsFunc(fields[at+1:], isContent) {
		return content, nil, invalidArgument("A form must have exactly one file, in the field \"file\"")
	}
	content = fields[at]
	return content, slices.Delete(fields, at, at+1), nil
}

// plainForm encodes a form as the library needs it: the fields without file names and variables, and then
// the content. The library derives the length of the content from size, and checks the policy afterwards.
func plainForm(form *multipart.Form, boundary string) (_ io.ReadCloser, size int, _ error) {
	content, fields, err := splitForm(form)
	if err != nil {
		return nil, 0, err
	}
	var head bytes.Buffer
	w := multipart.NewWriter(&head)
	if w.SetBoundary(boundary) != nil {
		return nil, 0, s3err.GetAPIError(s3err.ErrMalformedPOSTRequest)
	}
	for _, f := range fields {
		text, err := f.value(content.fileName(), fieldsMax-head.Len())
		if err != nil {
			return nil, 0, err
		}
		_ = w.WriteField(f.name, text) // a buffer takes all
	}
	_, _ = w.CreateFormField("file")
	file, size, err := content.open()
	if err != nil {
		return nil, 0, err
	}
	end := "\r\n--" + boundary + "--\r\n"
	return struct {
		io.Reader
		io.Closer
	}{io.MultiReader(&head, file, strings.NewReader(end)), file}, head.Len() + size + len(end), nil
}
