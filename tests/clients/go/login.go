package main

// The adapters of tests/clients/security, whose logins.py describes the request.

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"log"
	"os"
	"time"

	"github.com/IBM/sarama"
	krbclient "github.com/jcmturner/gokrb5/v8/client"
	krbconfig "github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/kerberos"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	xdg "github.com/xdg-go/scram"
)

type login struct {
	Bootstrap, Topic, Value       string
	CA, Keystore                  string
	Mechanism, User, Password     string
	Token, Keytab, Realm, Service string
	IsDelegated                   bool `json:"is_delegated"`
	Records                       int
	PauseMs                       int `json:"pause_ms"`
}

var errOtherRecord = errors.New("another record was read than was written")

func serveLogins(client string) {
	perform := map[string]func(login) (int64, error){
		"franz-go": login.withFranz, "sarama": login.withSarama}[client]
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var r struct{ Login login }
		if input.Decode(&r) != nil {
			return
		}
		offset, err := perform(r.Login)
		reply := map[string]any{"ok": offset}
		if err != nil {
			reply = map[string]any{"error": err.Error()}
		}
		if output.Encode(reply) != nil {
			return
		}
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func (l login) tls() *tls.Config {
	if l.CA == "" {
		return nil
	}
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(l.CA)))
	if l.Keystore != "" {
		// Go would withhold a certificate of an issuer that the server does not name.
		pair := must(tls.LoadX509KeyPair(l.Keystore, l.Keystore))
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &pair, nil
		}
	}
	return config
}

func (l login) pause() { time.Sleep(time.Duration(l.PauseMs) * time.Millisecond) }

func (l login) franzMechanism() sasl.Mechanism {
	salted := scram.Auth{User: l.User, Pass: l.Password, IsToken: l.IsDelegated}
	switch l.Mechanism {
	case "PLAIN":
		return plain.Auth{User: l.User, Pass: l.Password}.AsMechanism()
	case "SCRAM-SHA-256":
		return salted.AsSha256Mechanism()
	case "SCRAM-SHA-512":
		return salted.AsSha512Mechanism()
	case "OAUTHBEARER":
		return oauth.Auth{Token: l.Token}.AsMechanism()
	}
	keys, config := must(keytab.Load(l.Keytab)), must(krbconfig.Load(os.Getenv("KRB5_CONFIG")))
	client := func(context.Context) *krbclient.Client {
		return krbclient.NewWithKeytab(
			l.User, l.Realm, keys, config, krbclient.DisablePAFXFAST(true))
	}
	return kerberos.Auth{ClientFn: client, Service: l.Service}.AsMechanism()
}

func (l login) withFranz() (int64, error) {
	ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
	defer cancel()
	options := []kgo.Opt{kgo.SeedBrokers(l.Bootstrap), kgo.RequestRetries(0)}
	if config := l.tls(); config != nil {
		options = append(options, kgo.DialTLSConfig(config))
	}
	if l.Mechanism != "" {
		options = append(options, kgo.SASL(l.franzMechanism()))
	}
	client := must(kgo.NewClient(options...))
	defer client.Close()
	// A produce would retry a refused login until its deadline.
	if _, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client); err != nil {
		return 0, err
	}
	var sent *kgo.Record
	for range l.Records {
		l.pause()
		sent = &kgo.Record{Topic: l.Topic, Value: []byte(l.Value)}
		if err := client.ProduceSync(ctx, sent).FirstErr(); err != nil {
			return 0, err
		}
	}
	start := map[int32]kgo.Offset{0: kgo.NewOffset().At(sent.Offset)}
	client.AddConsumePartitions(map[string]map[int32]kgo.Offset{l.Topic: start})
	fetches := client.PollRecords(ctx, 1)
	if err := fetches.Err(); err != nil {
		return 0, err
	}
	if !bytes.Equal(fetches.Records()[0].Value, sent.Value) {
		return 0, errOtherRecord
	}
	return sent.Offset, nil
}

type saramaScram struct {
	hash xdg.HashGeneratorFcn
	*xdg.ClientConversation
}

func (s *saramaScram) Begin(user, password, authorizationID string) error {
	client, err := s.hash.NewClient(user, password, authorizationID)
	if err == nil {
		s.ClientConversation = client.NewConversation()
	}
	return err
}

type saramaToken string

func (t saramaToken) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: string(t)}, nil
}

func (l login) saramaConfig() *sarama.Config {
	config := sarama.NewConfig()
	config.Producer.Return.Successes = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Metadata.Retry.Max = 0
	config.Net.TLS.Config, config.Net.TLS.Enable = l.tls(), l.CA != ""
	s := &config.Net.SASL
	s.Enable, s.Mechanism = l.Mechanism != "", sarama.SASLMechanism(l.Mechanism)
	s.User, s.Password, s.TokenProvider = l.User, l.Password, saramaToken(l.Token)
	hash := map[string]xdg.HashGeneratorFcn{
		"SCRAM-SHA-256": xdg.SHA256, "SCRAM-SHA-512": xdg.SHA512}[l.Mechanism]
	s.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &saramaScram{hash: hash} }
	s.GSSAPI = sarama.GSSAPIConfig{
		AuthType: sarama.KRB5_KEYTAB_AUTH, KeyTabPath: l.Keytab, Username: l.User, Realm: l.Realm,
		KerberosConfigPath: os.Getenv("KRB5_CONFIG"), ServiceName: l.Service, DisablePAFXFAST: true}
	return config
}

func (l login) withSarama() (int64, error) {
	client, err := sarama.NewClient([]string{l.Bootstrap}, l.saramaConfig())
	if err != nil {
		return 0, err
	}
	defer client.Close()
	producer, offset := must(sarama.NewSyncProducerFromClient(client)), int64(0)
	defer producer.Close()
	for range l.Records {
		l.pause()
		message := &sarama.ProducerMessage{Topic: l.Topic, Value: sarama.StringEncoder(l.Value)}
		if _, offset, err = producer.SendMessage(message); err != nil {
			return 0, err
		}
	}
	reader, err := must(sarama.NewConsumerFromClient(client)).ConsumePartition(l.Topic, 0, offset)
	if err != nil {
		return 0, err
	}
	defer reader.AsyncClose()
	message, ok := <-reader.Messages()
	if !ok {
		return 0, io.ErrUnexpectedEOF
	}
	if string(message.Value) != l.Value {
		return 0, errOtherRecord
	}
	return offset, nil
}
