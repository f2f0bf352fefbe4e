/** The fields of a received message that both NATS packages have. */
export interface NatsMessageLike {
  readonly subject: string;
  readonly data: Uint8Array;
  readonly reply?: string | undefined;
  readonly headers?: NatsHeadersLike | undefined;
}

export interface NatsHeadersLike extends Iterable<[string, string[]]> {
  /** The broker's status code, such as 503. */
  readonly code: number;
}

export interface NatsSubscriptionLike {
  unsubscribe(): void;
  isClosed(): boolean;
}

/**
 * The parts of a NATS connection that the library uses. The connections of both the `nats` package and the
 * newer `@nats-io/transport-node` package have these parts.
 */
export interface NatsConnectionLike {
  readonly info?:
    | {
        readonly max_payload: number;
        readonly server_name?: string;
        readonly cluster?: string;
        readonly auth_required?: boolean;
        readonly nonce?: string;
      }
    | undefined;
  publish(subject: string, payload?: Uint8Array, options?: NatsPublishOptions): void;
  subscribe(subject: string, options?: NatsSubscribeOptions): NatsSubscriptionLike;
  flush(): Promise<void>;
  isClosed(): boolean;
  isDraining?(): boolean;
  closed(): Promise<unknown>;
  status(): AsyncIterable<{ readonly type: string }>;
}

export interface NatsPublishOptions {
  readonly reply?: string;
  readonly headers?: unknown;
}

export interface NatsSubscribeOptions {
  readonly queue?: string;
  readonly callback?: (error: Error | null, message: NatsMessageLike) => void;
}
