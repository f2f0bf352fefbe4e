import { ErrorCode, NatsError } from "nats";

/** Matches Node's error codes for a certificate that no trusted CA has signed. */
const UNTRUSTED_CA_ERROR_CODE =
  /^(?:UNABLE_TO_(?:VERIFY_LEAF_SIGNATURE|GET_ISSUER_CERT)|DEPTH_ZERO_SELF_SIGNED_CERT|SELF_SIGNED_CERT_IN_CHAIN|CERT_SIGNATURE_FAILURE)/;

/** The broker has answered, but TLS has failed. The message says what to do. */
export class BrokerTlsError extends Error {
  override readonly name = "BrokerTlsError";
  readonly code = "broker-tls";
}

/**
 * Explains the failure of an attempt to connect.
 *
 * @returns `undefined` if TLS isn't known to be the reason.
 */
export function toTlsError(cause: unknown): BrokerTlsError | undefined {
  const { code, message } = cause as { readonly code?: unknown; readonly message?: unknown };
  const tlsAdvice = adviceFor(typeof code === "string" ? code : "", message);
  return tlsAdvice === undefined ? undefined : new BrokerTlsError(tlsAdvice, { cause });
}

/** The broker has not responded in time. */
export class NoResponseError extends Error {
  constructor(message = "no answer in time") {
    super(message);
  }
}

/**
 * Adds likely causes to the error for a timeout or a closed connection. For example, with TLS 1.3 a broker
 * refuses a client certificate only after the handshake. The library misses that refusal, and reports a
 * timeout.
 */
export function withTlsHint(cause: unknown, hasTls: boolean): unknown {
  const likelyCause = hasTls
    ? CLIENT_CERTIFICATE_ADVICE
    : "the broker hangs, or has handshake_first and needs a tls:// address";
  if (cause instanceof NoResponseError || (cause instanceof NatsError && cause.code === ErrorCode.Timeout))
    return new Error(
      `no answer in time; perhaps ${likelyCause}; or the account is at its limit of connections`,
      {
        cause,
      },
    );
  return wasClosedWithoutResponse(cause)
    ? new Error(`the connection was closed without an answer; perhaps ${likelyCause}`, { cause })
    : cause;
}

/**
 * Whether the broker closed the connection without responding, as it does when an expected TLS handshake
 * doesn't arrive. The library reports that as "connection refused", but without a system error code.
 */
function wasClosedWithoutResponse(cause: unknown): boolean {
  if (!(cause instanceof NatsError) || cause.code !== ErrorCode.ConnectionRefused) return false;
  return cause.chainedError !== undefined && !("code" in cause.chainedError);
}

const CLIENT_CERTIFICATE_ADVICE =
  "the broker demands a client certificate of its CA: give --broker-cert-file and --broker-key-file (tls.certFile and tls.keyFile)";

function adviceFor(code: string, message: unknown): string | undefined {
  if (UNTRUSTED_CA_ERROR_CODE.test(code))
    return "the broker's certificate is not trusted: give its CA as --broker-trusted-ca-file (tls.trustedCaFile)";
  if (code === "ERR_TLS_CERT_ALTNAME_INVALID")
    return `the broker's certificate is for another address: use one that it names (${String(message)})`;
  if (code === "CERT_HAS_EXPIRED")
    return "the broker's certificate has expired: renew it, and reload the broker";
  if (code === "SERVER_OPT_NA" && message === "tls")
    return "the broker has no TLS: give it a certificate, or use nats:// without any option for TLS";
  return /^ERR_SSL_.*ALERT_(?:CERTIFICATE_REQUIRED|BAD_CERTIFICATE|UNKNOWN_CA)/.test(code)
    ? CLIENT_CERTIFICATE_ADVICE
    : undefined;
}
