import type { TLSSocket } from "node:tls";
import { connect, createServer, type Server } from "node:tls";
import { issueCertificate } from "@quorate/tls";

const HOST = "127.0.0.1";
/** The certificate is valid whatever the clock says: it may step back or forth while the member runs. */
const VALIDITY = { validFrom: 0, validUntil: Date.UTC(9999, 11, 31) };

/**
 * Secures connections between a member and its own broker on this machine. Both have the same certificate and
 * trust no other one, so no other user of the machine can speak with the brokers of the cluster.
 */
export class LoopbackTls {
  readonly cert: string;
  readonly key: string;

  constructor() {
    ({ cert: this.cert, key: this.key } = issueCertificate({ hosts: [HOST], uses: "both", ...VALIDITY }));
  }

  connect(port: number): TLSSocket {
    const { cert, key } = this;
    return connect({ host: HOST, port, cert, key, ca: cert }).setNoDelay();
  }

  /** @returns The server and its port. */
  async listen(
    accepted: (socket: TLSSocket) => void,
  ): Promise<{ readonly server: Server; readonly port: number }> {
    const { cert, key } = this;
    const server = createServer(
      { cert, key, ca: cert, requestCert: true, rejectUnauthorized: true },
      (socket) => accepted(socket.setNoDelay()),
    );
    server.on("tlsClientError", () => undefined); // another program of this machine
    await new Promise<void>((resolve, reject) => server.once("error", reject).listen(0, HOST, resolve));
    return { server, port: (server.address() as { readonly port: number }).port };
  }
}
