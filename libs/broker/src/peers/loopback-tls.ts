import type { TLSSocket } from "node:tls";
import { connect, createServer, type Server } from "node:tls";
import { issueCertificate } from "@quorate/tls";

const LOOPBACK_HOST = "127.0.0.1";
/** The certificate's validity covers all times, because the clock may jump while the member runs. */
const CERTIFICATE_VALIDITY = { validFrom: 0, validUntil: Date.UTC(9999, 11, 31) };

/**
 * Secures the loopback connections between a member and its own broker with mutual TLS. Both use the same
 * generated certificate and trust no other certificate. So no other user of the machine can reach the
 * cluster's brokers through these ports.
 */
export class LoopbackTls {
  readonly cert: string;
  readonly key: string;

  constructor() {
    ({ cert: this.cert, key: this.key } = issueCertificate({
      hosts: [LOOPBACK_HOST],
      uses: "both",
      ...CERTIFICATE_VALIDITY,
    }));
  }

  connect(port: number): TLSSocket {
    const { cert, key } = this;
    return connect({ host: LOOPBACK_HOST, port, cert, key, ca: cert }).setNoDelay();
  }

  /** Listens on a free loopback port, and returns the server and the port. */
  async listen(
    onConnection: (socket: TLSSocket) => void,
  ): Promise<{ readonly server: Server; readonly port: number }> {
    const { cert, key } = this;
    const server = createServer(
      { cert, key, ca: cert, requestCert: true, rejectUnauthorized: true },
      (socket) => onConnection(socket.setNoDelay()),
    );
    server.on("tlsClientError", () => undefined); // a failed handshake comes from an unrelated local program
    await new Promise<void>((resolve, reject) =>
      server.once("error", reject).listen(0, LOOPBACK_HOST, resolve),
    );
    return { server, port: (server.address() as { readonly port: number }).port };
  }
}
