package main

import (
	"encoding/json"
	"fmt"
	"reflect"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
)

// settings returns what Talos's controllers see of a config: the result of every getter, whatever the format.
func settings(text string) (any, error) {
	provider, err := configloader.NewFromBytes([]byte(text))
	if err != nil {
		return nil, err
	}

	var view config.Config = provider

	return described(reflect.ValueOf(&view).Elem()), nil
}

func described(value reflect.Value) any {
	kind := value.Kind()
	if (kind == reflect.Interface || kind == reflect.Pointer) && value.IsNil() {
		return nil
	}

	if kind == reflect.Interface && value.NumMethod() > 0 {
		return getters(value)
	}

	if text, ok := value.Interface().(fmt.Stringer); ok {
		return text.String()
	}

	if get := value.MethodByName("Get"); get.IsValid() && get.Type().NumIn() == 0 && get.Type().NumOut() == 2 {
		if results := get.Call(nil); results[1].Bool() {
			return described(results[0])
		}

		return nil
	}

	switch {
	case kind == reflect.Slice && value.Type().Elem().Kind() != reflect.Uint8:
		items := make([]any, value.Len())
		for index := range items {
			items[index] = described(value.Index(index))
		}

		return items
	case kind == reflect.Map:
		entries := map[string]any{}
		for _, key := range value.MapKeys() {
			entries[fmt.Sprint(key.Interface())] = described(value.MapIndex(key))
		}

		return entries
	}

	if encoded, err := json.Marshal(value.Interface()); err == nil {
		return json.RawMessage(encoded)
	}

	return fmt.Sprint(value.Interface())
}

// getters calls each method of an interface that takes no argument. One that panics on an absent section is left out.
func getters(value reflect.Value) map[string]any {
	results := map[string]any{}

	for index := range value.NumMethod() {
		if method := value.Type().Method(index); method.Type.NumIn() == 0 && method.Type.NumOut() > 0 {
			guarded(func() error {
				results[method.Name] = described(value.Method(index).Call(nil)[0])

				return nil
			})
		}
	}

	return results
}
