// The operations of franz-go on share groups.

package main

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// worker is a member of a share group.
type worker struct {
	client *kgo.Client
	polled []*kgo.Record

	lock      sync.Mutex
	confirmed map[int32]bool // for each partition, whether no acknowledgement has failed
}

var ackStatuses = map[string]kgo.AckStatus{
	"accept": kgo.AckAccept, "release": kgo.AckRelease, "reject": kgo.AckReject,
	"renew": kgo.AckRenew}

func (f *franz) share(ctx context.Context, r request) (any, error) {
	w := f.workers[r.ID]
	switch r.Op {
	case "share_open":
		return nil, f.shareOpen(r)
	case "share_poll":
		return w.poll(ctx, r)
	case "share_acknowledge":
		return w.acknowledge(ctx, r)
	case "share_close":
		delete(f.workers, r.ID)
		w.client.Close()
		return nil, nil
	}
	return nil, errors.New("no operation " + r.Op)
}

func (f *franz) shareOpen(r request) (err error) {
	w := &worker{confirmed: map[int32]bool{}}
	options := append(slices.Clone(f.base), kgo.ClientID(r.ID), kgo.ShareGroup(r.Group),
		kgo.ConsumeTopics(r.Topics...), kgo.ShareAckCallback(w.onResults),
		// An acknowledgement waits for the fetch that is in flight, by default for 5 s.
		kgo.FetchMaxWait(500*time.Millisecond))
	if r.Exactly > 0 {
		options = append(options, kgo.ShareMaxRecords(r.Exactly), kgo.ShareMaxRecordsStrict())
	}
	w.client, err = kgo.NewClient(options...)
	f.workers[r.ID] = w
	return err
}

func (w *worker) onResults(_ *kgo.Client, results kgo.ShareAckResults) {
	w.lock.Lock()
	defer w.lock.Unlock()
	for _, result := range results {
		soFar, isKnown := w.confirmed[result.Partition]
		w.confirmed[result.Partition] = result.Err == nil && (soFar || !isKnown)
	}
}

func (w *worker) poll(ctx context.Context, r request) ([][]any, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(r.Ms)*time.Millisecond)
	defer cancel()
	fetches := w.client.PollFetches(ctx)
	if err := fetches.Err(); err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return nil, err
	}
	w.polled = fetches.Records()
	found := [][]any{}
	for _, one := range w.polled {
		found = append(found, []any{one.Partition, one.Offset, one.DeliveryCount(), string(one.Key)})
	}
	return found, nil
}

func (w *worker) acknowledge(ctx context.Context, r request) ([]int32, error) {
	for index, name := range r.Types {
		w.polled[index].Ack(ackStatuses[name])
	}
	if len(r.Types) == 0 {
		w.client.MarkAcks(kgo.AckAccept)
	}
	err := w.client.FlushAcks(ctx)
	w.lock.Lock()
	defer w.lock.Unlock()
	partitions := []int32{}
	for partition, isConfirmed := range w.confirmed {
		if isConfirmed {
			partitions = append(partitions, partition)
		}
	}
	clear(w.confirmed)
	return partitions, err
}
