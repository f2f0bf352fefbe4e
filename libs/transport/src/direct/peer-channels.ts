import type { LinkReceiver } from "../broker-link";
import type { Headers } from "../transport";

/** The most addresses in an offer, which travels as one small message. */
export const ADDRESSES_MAX = 8;

/** A connection between two processes without a broker. Delivers messages in order, until it ends. */
export interface PeerChannel {
  /** True if so much is waiting to be sent that further messages should go through the broker. */
  readonly isFull: boolean;
  /** Called once, before anything else. `ended` is called once, unless this side has closed the channel. */
  attach(receive: LinkReceiver, ended: () => void): void;
  /** Copies `payload` if it keeps it. */
  send(subject: string, payload: Uint8Array, reply: string | undefined, headers: Headers | undefined): void;
  close(): void;
}

/** What both ends of a new channel must know. */
export interface ChannelSecret {
  /** Identifies the secret to the accepting side. The id itself is not secret. */
  readonly id: string;
  readonly key: Uint8Array;
}

/**
 * Opens and accepts {@link PeerChannel}s. A channel exists only between two ends that have proved to know the
 * same key.
 */
export interface PeerChannels {
  /** Where other processes can connect to this one. Empty: it doesn't listen, or not yet. */
  readonly addresses: readonly string[];
  /**
   * Reports the local address of this process's connection to its broker. Other processes probably reach it
   * there, unless it listens at an address of its own choice.
   *
   * @param isEncrypted Whether the connection to the broker is encrypted.
   */
  reachableAt(localAddress: string, isEncrypted: boolean): void;
  /** Accepts one channel with this secret, until `cancel` is called. */
  expect(secret: ChannelSecret, accepted: (channel: PeerChannel) => void): { cancel(): void };
  /** Tries the addresses one after another. Calls back once, with `undefined` if none works. */
  dial(
    addresses: readonly string[],
    secret: ChannelSecret,
    done: (channel: PeerChannel | undefined) => void,
  ): void;
}
