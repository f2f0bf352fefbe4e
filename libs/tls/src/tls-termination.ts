import { constants, type X509Certificate } from "node:crypto";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { TLSSocket, type SecureVersion } from "node:tls";
import { startTimer } from "@quorate/base";
import { isForAddress } from "./peer-address";
import {
  peerLogFields,
  systemAuthorities,
  TlsVerifier,
  type RemoteAddress,
  type TlsVerifierDependencies,
  type TlsVerifierOptions,
  type TlsVerdict,
} from "./tls-verifier";

export interface TlsOptions extends TlsVerifierOptions {
  /**
   * Whether clients need a certificate, signed by `files.trustedCa` or else by a CA that the system trusts.
   */
  readonly clientCertificates: boolean;
  /**
   * Refuses a certificate that is not valid for the address from which the peer connects. etcd does that
   * between members.
   */
  readonly checksAddress?: boolean | undefined;
  readonly minVersion: SecureVersion;
  readonly maxVersion: SecureVersion;
  /** The protocols of the connections, as ALPN names them. Default: HTTP/2 and HTTP/1.1. */
  readonly protocols?: readonly string[];
  /** The handshake timeout, in milliseconds. Default: {@link HANDSHAKE_TIMEOUT_MS}. */
  readonly handshakeMs?: number;
}

export interface TlsDependencies extends TlsVerifierDependencies {
  /** Returns the time in milliseconds, from any origin. */
  readonly now: () => number;
  /** Called with the decrypted socket after each successful handshake. */
  readonly opened: (socket: Socket) => void;
}

/**
 * The internals of a server's TLS socket. Node's `tls.Server` normally uses them, but here `TlsTermination`
 * does that work. `tls.Server` itself is unsuitable: it discards the client's certificate chain, and trusts
 * only root CAs.
 */
interface ServerSocket extends TLSSocket {
  readonly ssl: { verifyError(): NodeJS.ErrnoException | null };
  secureConnecting: boolean;
  /** A Node internal. After this call, TLS errors are emitted as "error" events. */
  _releaseControl(): void;
}

/** The default handshake timeout, so that an idle client can't keep a connection open. */
export const HANDSHAKE_TIMEOUT_MS = 5000;
/**
 * How long the socket of a refused client stays open, so that the client can read the TLS alert with the
 * reason.
 */
const ALERT_READ_GRACE_MS = 1000;
/**
 * The time window for rate-limiting the log of refused connections. Within a window, each pair of address and
 * reason is logged once, and at most `LOGGED_REFUSALS_MAX` pairs are logged.
 */
const REFUSAL_LOG_WINDOW_MS = 1000;
const LOGGED_REFUSALS_MAX = 20;

/** Terminates TLS on accepted connections. */
export class TlsTermination {
  readonly #verifier: TlsVerifier;
  readonly #loggedRefusals = new Set<string>();
  #logWindowStartedAt = -Infinity;

  /** @throws {TlsFilesError} */
  constructor(
    private readonly options: TlsOptions,
    private readonly dependencies: TlsDependencies,
  ) {
    const { clientCertificates, files } = options;
    this.#verifier = new TlsVerifier(options, dependencies, {
      honorCipherOrder: true,
      // A client presents its certificate chain only in a full handshake, and must not change the chain
      // later. So renegotiation is disabled. With mTLS, session tickets are disabled too, because they skip
      // the full handshake.
      secureOptions:
        constants.SSL_OP_NO_RENEGOTIATION | (clientCertificates ? constants.SSL_OP_NO_TICKET : 0),
      sessionIdContext: "quorate",
      ...(clientCertificates && files.trustedCa === undefined && { ca: systemAuthorities() }),
    });
  }

  /**
   * Checks immediately whether the certificate files were replaced. The check also runs automatically twice a
   * second.
   */
  checkFiles(): Promise<void> {
    return this.#verifier.checkFiles();
  }

  /** Starts the TLS handshake on an accepted connection. This object takes ownership of the connection. */
  accept(connection: Duplex & RemoteAddress): void {
    const {
      clientCertificates,
      protocols = ["h2", "http/1.1"],
      handshakeMs = HANDSHAKE_TIMEOUT_MS,
    } = this.options;
    const address = peerLogFields(connection);
    const socket = new TLSSocket(connection, {
      isServer: true,
      secureContext: this.#verifier.context(),
      requestCert: clientCertificates,
      rejectUnauthorized: clientCertificates,
      ALPNProtocols: [...protocols],
    }) as ServerSocket;
    socket._releaseControl();
    let isAcceptedOrRefused = false;
    const recordRefusal = (reason: string): void => {
      if (isAcceptedOrRefused) return;
      isAcceptedOrRefused = true;
      this.#logRefusal(address, reason);
    };
    const refuseAndClose = (reason: string): void => {
      recordRefusal(reason);
      socket.destroy();
    };
    const onDisconnect = (): void => refuseAndClose("it closed the connection during the handshake");
    let closeTimer = startTimer(handshakeMs, () => refuseAndClose("its handshake took too long"));
    socket.once("end", onDisconnect).once("close", () => {
      closeTimer.cancel();
      onDisconnect();
    });
    socket.on("error", (error: Error & { readonly reason?: string }) => {
      recordRefusal(error.reason ?? error.message);
      if (socket.destroyed) return;
      // Closing is delayed, because otherwise the client would often miss the TLS alert that gives the
      // reason.
      closeTimer.cancel();
      closeTimer = startTimer(ALERT_READ_GRACE_MS, () => socket.destroy());
    });
    const acceptConnection = (): void => {
      // The connection may have been closed meanwhile. For example, its certificate may be revoked while a
      // DNS lookup checks the peer's address.
      if (isAcceptedOrRefused || socket.destroyed) return;
      isAcceptedOrRefused = true;
      closeTimer.cancel();
      socket.off("end", onDisconnect);
      socket.authorized = clientCertificates;
      socket.secureConnecting = false;
      this.dependencies.opened(socket);
    };
    socket.once("secure", () => {
      if (isAcceptedOrRefused) return;
      if (!clientCertificates) return acceptConnection();
      const { reason, certificate } = this.#verify(socket);
      if (reason !== undefined) return refuseAndClose(reason);
      const { remoteAddress } = address;
      // A connection over a unix socket has no address.
      if (this.options.checksAddress !== true || remoteAddress === undefined) return acceptConnection();
      void isForAddress(certificate, remoteAddress).then((matches) =>
        matches ? acceptConnection() : refuseAndClose(wrongAddressText(certificate)),
      );
    });
  }

  #verify(socket: ServerSocket): TlsVerdict {
    const error = socket.ssl.verifyError();
    return this.#verifier.verify(socket, {
      role: "client",
      chainError: error ? String(error.code) : undefined,
    });
  }

  #logRefusal(address: RemoteAddress, reason: string): void {
    const now = this.dependencies.now();
    if (now - this.#logWindowStartedAt >= REFUSAL_LOG_WINDOW_MS) {
      this.#logWindowStartedAt = now;
      this.#loggedRefusals.clear();
    }
    const refusal = `${address.remoteAddress} ${reason}`;
    if (this.#loggedRefusals.has(refusal) || this.#loggedRefusals.size >= LOGGED_REFUSALS_MAX) return;
    this.#loggedRefusals.add(refusal);
    this.dependencies.logger?.warn("rejected connection", { ...address, reason });
  }
}

function wrongAddressText({ subjectAltName }: X509Certificate): string {
  return (
    `its certificate is for ${subjectAltName}, not for its address. ` +
    "Give that member a certificate with this address. Or, if members connect through NAT or a proxy, give --peer-skip-client-san-verification"
  );
}
