package output

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"
)

// A file name may have any bytes, but a string in JSON only UTF-8. So a field that has lost bytes
// gets a second field with them in base64. Package json has no hook for strings. So the value is
// encoded twice, the second time with all strings in base64, and the two texts are merged.

// lostByte is what package json writes for an invalid byte. It does not escape a true U+FFFD.
const lostByte = `\ufffd`

// marshalExactly returns the JSON of v, with a second field for each one that has lost bytes.
func marshalExactly(v reflect.Value) (json.RawMessage, error) {
	if !v.IsValid() {
		return json.RawMessage("null"), nil
	}
	text, err := json.Marshal(v.Interface())
	if err != nil || !bytes.Contains(text, []byte(lostByte)) {
		return text, err
	}
	exact, err := json.Marshal(inBase64(v).Interface())
	if err != nil {
		return nil, err
	}
	return addExact(text, exact)
}

// inBase64 returns a deep copy of v in which all strings but the keys of maps are in base64.
func inBase64(v reflect.Value) reflect.Value {
	out := reflect.New(v.Type()).Elem()
	out.Set(v)
	encodeStrings(out)
	return out
}

// encodeStrings encodes the strings in v, and replaces what v refers to by encoded copies.
func encodeStrings(v reflect.Value) {
	if v.Kind() == reflect.Struct { // an embedded one may be unexported, and have exported fields
		for i := range v.NumField() {
			encodeStrings(v.Field(i))
		}
		return
	}
	if !v.CanSet() || v.IsZero() {
		return
	}
	switch v.Kind() {
	case reflect.String:
		v.SetString(base64.StdEncoding.EncodeToString([]byte(v.String())))
	case reflect.Pointer:
		v.Set(inBase64(v.Elem()).Addr())
	case reflect.Interface:
		v.Set(inBase64(v.Elem()))
	case reflect.Slice:
		v.Set(reflect.AppendSlice(reflect.MakeSlice(v.Type(), 0, v.Len()), v))
		for i := range v.Len() {
			encodeStrings(v.Index(i))
		}
	case reflect.Map:
		copied := reflect.MakeMap(v.Type())
		for key, element := range v.Seq2() {
			copied.SetMapIndex(key, inBase64(element))
		}
		v.Set(copied)
	}
}

// addExact returns text with the fields from exact that have the bytes which text has lost.
func addExact(text, exact json.RawMessage) (json.RawMessage, error) {
	switch {
	case !bytes.Contains(text, []byte(lostByte)):
		return text, nil
	case text[0] == '{':
		return addToObject(text, exact)
	case text[0] == '[':
		return addToList(text, exact)
	}
	return text, nil
}

func addToList(text, exact json.RawMessage) (_ json.RawMessage, err error) {
	var list, exacts []json.RawMessage
	if err := json.Unmarshal(text, &list); err != nil {
		return nil, err
	}
	if err := json.Unmarshal(exact, &exacts); err != nil {
		return nil, err
	}
	for i := range min(len(list), len(exacts)) {
		if list[i], err = addExact(list[i], exacts[i]); err != nil {
			return nil, err
		}
	}
	return json.Marshal(list)
}

func addToObject(text, exact json.RawMessage) (json.RawMessage, error) {
	var fields, exacts map[string]json.RawMessage
	if err := json.Unmarshal(text, &fields); err != nil {
		return nil, err
	}
	if err := json.Unmarshal(exact, &exacts); err != nil {
		return nil, err
	}
	for key, value := range exacts {
		if !bytes.Contains(fields[key], []byte(lostByte)) {
			continue
		}
		if isNotUTF8(value) {
			fields[exactKey(key)] = value
			continue
		}
		merged, err := addExact(fields[key], value)
		if err != nil {
			return nil, err
		}
		fields[key] = merged
	}
	return json.Marshal(fields)
}

// isNotUTF8 reports whether value is a string in base64, or a list of such, with invalid UTF-8.
func isNotUTF8(value json.RawMessage) bool {
	var one []byte
	if err := json.Unmarshal(value, &one); err == nil {
		return !utf8.Valid(one)
	}
	var list [][]byte
	err := json.Unmarshal(value, &list)
	return err == nil && slices.ContainsFunc(list, func(b []byte) bool { return !utf8.Valid(b) })
}

// exactKey names the second field in the style of the first.
func exactKey(key string) string {
	if key == strings.ToLower(key) {
		return key + "_base64"
	}
	return key + "Base64"
}
