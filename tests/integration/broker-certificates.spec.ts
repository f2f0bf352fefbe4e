import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { systemClock } from "@quorate/base";
import { selfSignedCertificate } from "@quorate/tls";
import { startNatsServer } from "@quorate/testing";
import { brokerAccess, NatsTransport } from "@quorate/transport-nats";
import { eventually } from "../harness/eventually";
import { temporaryFolder } from "../harness/temporary-folder";

/**
 * A broker and its client trust exactly one certificate of each other. Both are replaced while the broker is down, and the client's key
 * comes after its certificate, as a renewal may do it.
 */
it("a service connects again with renewed certificates and a renewed CA", async () => {
  await using folder = await temporaryFolder("certificates");
  const at = (name: string): string => join(folder.path, `${name}.pem`);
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
