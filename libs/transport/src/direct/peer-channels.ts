import type { LinkReceiver } from "../broker-link";
import type { Headers } from "../transport";

/**
 * The maximum number of addresses in an offer of a direct connection, because the offer must stay one small
 * message.
 */
export const ADDRESSES_MAX = 8;

/** A connection between two processes without a broker. Delivers messages in order, until it ends. */
export interface PeerChannel {
  /** True if so much is waiting to be sent that further messages should go through the broker. */
  readonly isFull: boolean;
  /**
   * Registers the channel's listeners. Must be called once, before any other method. `ended` is called once
   * when the channel closes, unless this side closed it.
   */
  attach(receive: LinkReceiver, ended: () => void): void;
  /**
   * Sends a message. The caller may reuse `payload` afterwards, because the channel copies it if necessary.
   */
  send(subject: string, payload: Uint8Array, reply: string | undefined, headers: Headers | undefined): void;
  close(): void;
}

/** The secret with which the two ends of a new direct connection authenticate each other. */
export interface ChannelSecret {
  /** Identifies the secret to the accepting side. The id itself is not secret. */
  readonly id: string;
  readonly key: Uint8Array;
}

/**
 * Opens and accepts {@link PeerChannel}s. A channel is established only after both ends have proved that they
 * know the same key.
 */
export interface PeerChannels {
  /**
   * The addresses at which other processes can connect to this process. Empty if the process isn't listening,
   * or not yet.
   */
  readonly addresses: readonly string[];
  /**
   * Tells this object the local address of the process's connection to its broker. Peers can probably reach
   * the process at that address too. So the process listens there, unless a listen address is configured.
   *
   * @param isEncrypted Whether the connection to the broker is encrypted.
   */
  reachableAt(localAddress: string, isEncrypted: boolean): void;
  /** Waits for one incoming channel that authenticates with this secret, until `cancel` is called. */
  expect(secret: ChannelSecret, onAccepted: (channel: PeerChannel) => void): { cancel(): void };
  /** Tries the addresses one after another. Calls back once, with `undefined` if none works. */
  dial(
    addresses: readonly string[],
    secret: ChannelSecret,
    done: (channel: PeerChannel | undefined) => void,
  ): void;
}
