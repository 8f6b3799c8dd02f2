package output

import (
	"encoding/json"
	"io"
	"reflect"
)

// WriteJSON writes v as indented JSON. Empty lists are [], never null, so that programs need no
// special case.
func WriteJSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return encode(e, v)
}

// WriteJSONLine writes v as JSON on one line, for output with several values.
func WriteJSONLine(w io.Writer, v any) error { return encode(json.NewEncoder(w), v) }

func encode(e *json.Encoder, v any) error {
	text, err := marshalExactly(reflect.ValueOf(withLists(v)))
	if err != nil {
		return err
	}
	return e.Encode(text)
}

// withLists returns v with nil slices replaced by empty ones. The network protocol does not
// distinguish them.
func withLists(v any) any {
	value := reflect.ValueOf(v)
	if !value.IsValid() {
		return v
	}
	out := reflect.New(value.Type()).Elem()
	out.Set(value)
	fillLists(out)
	return out.Interface()
}

// fillLists replaces the nil slices in v and in everything that v refers to. v must be settable.
func fillLists(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			fillLists(v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Field(i); f.CanSet() {
				fillLists(f)
			}
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return // bytes are a string in JSON
		}
		if v.IsNil() {
			v.Set(reflect.MakeSlice(v.Type(), 0, 0))
		}
		for i := range v.Len() {
			fillLists(v.Index(i))
		}
	}
}

// ErrorText returns the text of an error for a field of JSON, or "" for nil.
func ErrorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
