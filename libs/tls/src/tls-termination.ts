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
  /** Gets the decrypted socket after each handshake. */
  readonly opened: (socket: Socket) => void;
}

/**
 * The parts of a socket that `tls.Server` uses. That class can't be used: it drops the client's chain, and
 * trusts only root CAs.
 */
interface ServerSocket extends TLSSocket {
  readonly ssl: { verifyError(): NodeJS.ErrnoException | null };
  secureConnecting: boolean;
  /** From now on, errors of TLS are "error" events. */
  _releaseControl(): void;
}

/** The default handshake timeout, so that an idle client can't keep a connection open. */
export const HANDSHAKE_TIMEOUT_MS = 5000;
/** How long a refused client has to read the TLS alert that says why. */
const ALERT_MS = 1000;
/**
 * The window for rate-limiting the log of refusals. Within it, each address and reason is logged once, up to
 * `LOGGED_REFUSALS_MAX`.
 */
const REFUSAL_LOG_WINDOW_MS = 1000;
const LOGGED_REFUSALS_MAX = 20;

/** Terminates TLS on accepted connections. */
export class TlsTermination {
  readonly #verifier: TlsVerifier;
  readonly #logged = new Set<string>();
  #loggedSince = -Infinity;

  /** @throws {TlsFilesError} */
  constructor(
    private readonly options: TlsOptions,
    private readonly dependencies: TlsDependencies,
  ) {
    const { clientCertificates, files } = options;
    this.#verifier = new TlsVerifier(options, dependencies, {
      honorCipherOrder: true,
      // A client presents its chain only in a full handshake, and must not change it later. So renegotiation
      // is off, and with mTLS also session tickets.
      secureOptions:
        constants.SSL_OP_NO_RENEGOTIATION | (clientCertificates ? constants.SSL_OP_NO_TICKET : 0),
      sessionIdContext: "quorate",
      ...(clientCertificates && files.trustedCa === undefined && { ca: systemAuthorities() }),
    });
  }

  /** Looks for replaced files at once, which otherwise happens twice a second. */
  checkFiles(): Promise<void> {
    return this.#verifier.checkFiles();
  }

  /** Starts a handshake. The connection belongs to this object afterwards. */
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
    let isDecided = false;
    const refuse = (reason: string): void => {
      if (isDecided) return;
      isDecided = true;
      this.#logRefusal(address, reason);
    };
    const close = (reason: string): void => {
      refuse(reason);
      socket.destroy();
    };
    const onDisconnect = (): void => close("it closed the connection during the handshake");
    let deadline = startTimer(handshakeMs, () => close("its handshake took too long"));
    socket.once("end", onDisconnect).once("close", () => {
      deadline.cancel();
      onDisconnect();
    });
    socket.on("error", (error: Error & { readonly reason?: string }) => {
      refuse(error.reason ?? error.message);
      if (socket.destroyed) return;
      // The close is delayed, or the client would often miss the alert that tells it why.
      deadline.cancel();
      deadline = startTimer(ALERT_MS, () => socket.destroy());
    });
    const open = (): void => {
      // The connection may have been closed during the DNS lookup, because its certificate was revoked
      // meanwhile.
      if (isDecided || socket.destroyed) return;
      isDecided = true;
      deadline.cancel();
      socket.off("end", onDisconnect);
      socket.authorized = clientCertificates;
      socket.secureConnecting = false;
      this.dependencies.opened(socket);
    };
    socket.once("secure", () => {
      if (isDecided) return;
      if (!clientCertificates) return open();
      const { reason, certificate } = this.#verify(socket);
      if (reason !== undefined) return close(reason);
      const { remoteAddress } = address;
      // A connection over a unix socket has no address.
      if (this.options.checksAddress !== true || remoteAddress === undefined) return open();
      void isForAddress(certificate, remoteAddress).then((matches) =>
        matches ? open() : close(wrongAddressText(certificate)),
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
    if (now - this.#loggedSince >= REFUSAL_LOG_WINDOW_MS) {
      this.#loggedSince = now;
      this.#logged.clear();
    }
    const refusal = `${address.remoteAddress} ${reason}`;
    if (this.#logged.has(refusal) || this.#logged.size >= LOGGED_REFUSALS_MAX) return;
    this.#logged.add(refusal);
    this.dependencies.logger?.warn("rejected connection", { ...address, reason });
  }
}

function wrongAddressText({ subjectAltName }: X509Certificate): string {
  return (
    `its certificate is for ${subjectAltName}, not for its address. ` +
    "Give that member a certificate with this address. Or, if members connect through NAT or a proxy, give --peer-skip-client-san-verification"
  );
}
