import { hideCredentials, messageOf } from "@quorate/base";
import { BrokerTlsError } from "./tls-advice";

/**
 * A broker answers but doesn't keep the connection, as at `max_connections`. It is the cause of a
 * {@link BrokerUnreachableError}.
 */
export class BrokerClosedError extends Error {
  override readonly name = "BrokerClosedError";
  readonly code = "broker-closed";

  /** @param reason The broker's own text. */
  constructor(reason: string) {
    super(`the broker refuses the connection: ${reason}`);
  }
}

/** No broker answered in time. */
export class BrokerUnreachableError extends Error {
  override readonly name = "BrokerUnreachableError";
  readonly code = "broker-unreachable";

  constructor(
    readonly servers: readonly string[],
    /** How long the client has tried to connect, in milliseconds. */
    readonly withinMs: number,
    options: { readonly cause: unknown },
  ) {
    super(
      options.cause instanceof BrokerTlsError || options.cause instanceof BrokerClosedError
        ? `Cannot connect to the NATS broker at ${hideCredentials(servers.join(", "))}, because ${options.cause.message}`
        : `Cannot reach a NATS broker at ${hideCredentials(servers.join(", "))}${withinMs > 0 ? ` within ${withinMs} ms` : ""} (${messageOf(options.cause)}): ` +
            "start nats-server there, or correct the servers option",
      options,
    );
  }
}

/** A broker refused the login. Retrying doesn't help. */
export class BrokerRefusedError extends Error {
  override readonly name = "BrokerRefusedError";
  readonly code = "broker-refused";

  constructor(
    readonly servers: readonly string[],
    options: { readonly cause: unknown; readonly why?: string | undefined },
  ) {
    super(
      `Cannot log in to the NATS broker at ${hideCredentials(servers.join(", "))} (${messageOf(options.cause)}): ` +
        (options.why === undefined ? "" : `${options.why}; `) +
        "check user, password, token, TLS options and the secret in --broker-credentials (credentialsFile) against the broker's configuration",
      options,
    );
  }
}

/** The broker works, but not with these options. */
export class TransportConfigurationError extends Error {
  override readonly name = "TransportConfigurationError";
  readonly code = "transport-configuration";

  constructor(
    message: string,
    /** The values that caused the error, such as the broker's payload limit. */
    readonly facts: Readonly<Record<string, number | string>>,
  ) {
    super(message);
  }
}

/** The settings for the broker's address or credentials are wrong. The message never contains a secret. */
export class BrokerAccessError extends Error {
  override readonly name = "BrokerAccessError";
  readonly code = "broker-access";
}

/** The broker denies a permission that this process needs. */
export class BrokerDeniedError extends Error {
  override readonly name = "BrokerDeniedError";
  readonly code = "broker-denied";

  constructor(
    readonly operation: "publish to" | "subscribe to",
    readonly subjects: readonly string[],
  ) {
    super(
      `The broker does not let this process ${operation} ${subjects.join(", ")}: it logs in as the wrong user, ` +
        "it has the wrong name for the cluster, or the broker doesn't use the permissions that `quorate broker-config` writes",
    );
  }
}

/**
 * A subject or reply subject can't be sent in the NATS protocol: it is empty, too long, or contains a space.
 */
export class UnsendableSubjectError extends Error {
  override readonly name = "UnsendableSubjectError";
  readonly code = "unsendable-subject";

  constructor(
    readonly subject: string,
    readonly reply: string | undefined,
  ) {
    super("Cannot publish: the subject or the reply subject is empty, too long, or contains a space");
  }
}
