import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { systemClock } from "@quorate/base";
import { selfSignedCertificate } from "@quorate/tls";
import { startNatsServer } from "@quorate/testing";
import { brokerAccess, NatsTransport, type BrokerSettings } from "@quorate/transport-nats";
import { eventually } from "../harness/eventually";
import { TestAuthority, writePair } from "../harness/test-authority";
import { temporaryDirectory } from "../harness/temporary-directory";

/**
 * A broker and its client trust exactly one certificate of each other. Both are replaced while the broker is
 * down, and the client's key comes after its certificate, as a renewal may do it.
 */
it("a service connects again with renewed certificates and a renewed CA", async () => {
  await using directory = await temporaryDirectory("certificates");
  const at = (name: string): string => join(directory.path, `${name}.pem`);
  const renew = (name: string): (() => void) => {
    const { cert, key } = selfSignedCertificate({ hosts: ["127.0.0.1"] });
    writeFileSync(at(name), cert);
    return () => writeFileSync(at(`${name}-key`), key);
  };
  for (const name of ["broker", "client"]) renew(name)();
  const broker = await startNatsServer({
    config: `tls { cert_file: "${at("broker")}", key_file: "${at("broker-key")}", ca_file: "${at("client")}", verify: true }`,
  });
  try {
    const { login: _, ...access } = brokerAccess({
      natsUrl: [broker.url],
      brokerTrustedCaFile: at("broker"),
      brokerCertFile: at("client"),
      brokerKeyFile: at("client-key"),
    });
    await using transport = await NatsTransport.connect({ ...access, name: "test" }, { clock: systemClock });
    await transport.flush();
    renew("broker")();
    const finish = renew("client");
    await broker.restart();
    finish();
    await eventually("the client to connect again", { withinMs: 10_000 }, () =>
      transport.flush().then(
        () => true,
        () => false,
      ),
    );
  } finally {
    await broker.stop();
  }
});

it("a failure of TLS names its remedy, and a tls:// address is never used in the clear", async () => {
  await using directory = await temporaryDirectory("certificates");
  await using stack = new AsyncDisposableStack();
  const [cert, key, ca] = ["cert", "key", "ca"].map((name) => join(directory.path, name)) as [
    string,
    string,
    string,
  ];
  const authority = new TestAuthority("brokers");
  writePair({ cert, key }, authority.issue());
  writeFileSync(ca, authority.pair.cert);
  const failure = async (config: string, settings: Partial<BrokerSettings>): Promise<unknown> => {
    const broker = await startNatsServer({ config });
    stack.defer(() => broker.stop());
    const { login: _, ...access } = brokerAccess({
      natsUrl: [broker.url.replace("nats:", "tls:")],
      ...settings,
    });
    return NatsTransport.connect(
      { ...access, name: "test", connectTimeoutMs: 1500 },
      { clock: systemClock },
    ).then(
      (transport) => stack.use(transport),
      (error: Error) => error.message,
    );
  };
  const files = `cert_file: "${cert}", key_file: "${key}"`;
  expect(
    await Promise.all([
      failure(`tls { ${files} }`, {}),
      failure(`tls { ${files}, ca_file: "${ca}", verify: true }`, { brokerTrustedCaFile: ca }),
      failure("", {}),
    ]),
  ).toEqual(
    ["--broker-trusted-ca-file", "--broker-cert-file", "has no TLS"].map((text): unknown =>
      expect.stringContaining(text),
    ),
  );
});
