/**
 * Another address of this machine. Members that advertise it send all their peer traffic through the proxy
 * that listens there.
 */
export interface AdvertisedHost {
  readonly host: string;
  /** Forwards this port to the same port of 127.0.0.1. */
  open(port: number): Promise<void>;
}
