package faults

import (
	"context"
	"fmt"

	"holdfast"
)

// EnableWeights takes and releases a weighted lock, while no fault is active. The first weight
// raises the feature level, which needs every node. A round with Plan.Weights might otherwise be
// granted no weight at all.
func (d *Deployment) EnableWeights(ctx context.Context) error {
	via := d.Client()
	defer via.Close()
	req := holdfast.LockRequest{UID: "first", Keys: []holdfast.Ask{{Key: "first-weight", Mode: holdfast.Shared, Limit: 2, Weight: 2}}}
	grant, err := via.Lock(ctx, req)
	if err != nil {
		return fmt.Errorf("the first weighted lock: %w", err)
	}
	_, err = via.Unlock(ctx, holdfast.UnlockRequest{UID: req.UID, Tokens: grant.Tokens})
	return err
}
