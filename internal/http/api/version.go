package api

import "encoding/json"

// version handles GET /version.
func (h *Handler) version(x *exchange) error {
	body, err := json.Marshal(map[string]string{"version": h.options.Version})
	x.out = append(x.out, body...)
	return err
}
