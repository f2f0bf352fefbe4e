import type { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import { connect, getCACertificates, type ConnectionOptions, type TLSSocket } from "node:tls";
import { isForHost, isForServer } from "./host-names";
import {
  systemAuthorities,
  TlsVerifier,
  type TlsVerifierDependencies,
  type TlsVerifierOptions,
} from "./tls-verifier";

export interface TlsDialerOptions extends TlsVerifierOptions {
  /**
   * How the server is verified. A "member" needs its host in subjectAltName. A "server" may have it in its
   * common name, and may be signed by one of Node's bundled CAs. "any-host" needs only a valid certificate.
   * With "anybody", the connection is encrypted but not verified.
   */
  readonly expects: "member" | "server" | "any-host" | "anybody";
}

/** The certificate of a server is not accepted. */
export class ServerRefusedError extends Error {
  override readonly name = "ServerRefusedError";
  readonly code = "server-refused";
}

type Target = Pick<ConnectionOptions, "host" | "port" | "path" | "socket" | "ALPNProtocols"> & {
  readonly localAddress?: string;
};

/** Opens connections with TLS. */
export class TlsDialer {
  readonly #verifier: TlsVerifier;

  /** @throws {TlsFilesError} */
  constructor(
    private readonly options: TlsDialerOptions,
    dependencies: TlsVerifierDependencies,
  ) {
    const { files, expects } = options;
    const trustsSystem = files.trustedCa === undefined && expects !== "anybody";
    const ca = trustsSystem && [...systemAuthorities(), ...(expects === "server" ? getCACertificates() : [])];
    this.#verifier = new TlsVerifier(options, dependencies, ca ? { ca: [...new Set(ca)] } : {});
  }

  /**
   * Connects to `host`, or to a path or over a socket at which `host` is expected. Write nothing before
   * `connected` is called. If the server's certificate is refused, the socket is destroyed with a
   * {@link ServerRefusedError} instead.
   */
  connect(target: Target, connected: () => void): TLSSocket {
    const socket = this.inspect(target, (refusal) => {
      if (refusal === undefined) connected();
      else socket.destroy(new ServerRefusedError(refusal));
    });
    return socket;
  }

  /**
   * Like {@link connect}, but the connection to a refused server stays open, so that the caller can close it
   * gracefully. Write nothing to it.
   */
  inspect(target: Target, onVerified: (refusal: string | undefined) => void): TLSSocket {
    const { host = "localhost" } = target;
    const socket: TLSSocket = connect(
      {
        ...target,
        ...(isIP(host) === 0 && { servername: host }),
        secureContext: this.#verifier.context(),
        // `TlsVerifier` decides instead, and takes OpenSSL's result for the chain into account.
        rejectUnauthorized: false,
        checkServerIdentity: () => undefined,
      },
      () => onVerified(this.#reasonToRefuse(socket, host)),
    );
    return socket;
  }

  #reasonToRefuse(socket: TLSSocket, host: string): string | undefined {
    const { expects } = this.options;
    if (expects === "anybody") return undefined;
    const matchesHost = expects === "member" ? isForHost : isForServer;
    return this.#verifier.verify(socket, {
      role: "server",
      chainError: socket.authorized ? undefined : String(socket.authorizationError),
      findHostMismatch: (certificate: X509Certificate) =>
        expects === "any-host" || matchesHost(certificate, host)
          ? undefined
          : `its certificate is for ${certificate.subjectAltName ?? "no host"}, not for ${host}`,
    }).reason;
  }
}
