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
   * How the server's certificate is verified. "member": the host must be in subjectAltName. "server": the
   * host may also be in the common name, and Node's bundled CAs may be trusted too. "any-host": the
   * certificate must be valid, but the host isn't checked. "anybody": the connection is encrypted but not
   * verified.
   */
  readonly expects: "member" | "server" | "any-host" | "anybody";
}

/** The certificate of a server is not accepted. */
export class ServerRefusedError extends Error {
  override readonly name = "ServerRefusedError";
  readonly code = "server-refused";
}

type DialTarget = Pick<ConnectionOptions, "host" | "port" | "path" | "socket" | "ALPNProtocols"> & {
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
    const trustsSystemCas = files.trustedCa === undefined && expects !== "anybody";
    const ca = trustsSystemCas && [
      ...systemAuthorities(),
      ...(expects === "server" ? getCACertificates() : []),
    ];
    this.#verifier = new TlsVerifier(options, dependencies, ca ? { ca: [...new Set(ca)] } : {});
  }

  /**
   * Opens a TLS connection to `target.host`. If `target` has a unix socket path or an existing socket, the
   * connection uses that, and `host` is only the name to verify. Write nothing before `onConnected` is
   * called. If the server's certificate is refused, the socket is destroyed with a {@link ServerRefusedError}
   * instead.
   */
  connect(target: DialTarget, onConnected: () => void): TLSSocket {
    const socket = this.inspect(target, (refusal) => {
      if (refusal === undefined) onConnected();
      else socket.destroy(new ServerRefusedError(refusal));
    });
    return socket;
  }

  /**
   * Like {@link connect}, but if the server's certificate is refused the connection stays open, so that the
   * caller can close it gracefully. The caller must not write to a refused connection.
   */
  inspect(target: DialTarget, onVerified: (refusal: string | undefined) => void): TLSSocket {
    const { host = "localhost" } = target;
    const socket: TLSSocket = connect(
      {
        ...target,
        ...(isIP(host) === 0 && { servername: host }),
        secureContext: this.#verifier.context(),
        // Node's own verification is off. `TlsVerifier` decides instead, and takes OpenSSL's verdict on the
        // chain into account.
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
