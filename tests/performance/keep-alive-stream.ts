import { etcdserverpb, wireId } from "@quorate/protocol";
import type { GrpcConnection } from "./grpc-connection";

/**
 * Renews many leases over one stream. A complete gRPC client would be slower than the server that it
 * measures.
 */
export class KeepAliveStream {
  readonly #connect: () => GrpcConnection;
  /** The pending renewals of each lease. Servers answer them in order. */
  readonly #waiting = new Map<bigint, ((remainingSeconds: number) => void)[]>();
  #connection: GrpcConnection | undefined;
  #send: ((message: Uint8Array) => void) | undefined;

  /** @param connect Called by the first renewal. */
  constructor(connect: () => GrpcConnection) {
    this.#connect = connect;
  }

  /** Renews a lease. Rejects if it doesn't exist. */
  async keepAlive(lease: bigint): Promise<void> {
    const { LeaseKeepAliveRequest } = etcdserverpb;
    const responded = new Promise<number>((resolve) => {
      const others = this.#waiting.get(lease);
      if (others === undefined) this.#waiting.set(lease, [resolve]);
      else others.push(resolve);
    });
    this.#send ??= this.#open();
    this.#send(LeaseKeepAliveRequest.encode({ ID: wireId(lease) }).finish());
    if ((await responded) <= 0) throw new Error(`Lease ${lease.toString(16)} is gone`);
  }

  close(): void {
    this.#connection?.close();
  }

  #open(): (message: Uint8Array) => void {
    this.#connection = this.#connect();
    return this.#connection.stream("/etcdserverpb.Lease/LeaseKeepAlive", (message) => this.#respond(message));
  }

  #respond(message: Buffer): void {
    const { ID, TTL } = etcdserverpb.LeaseKeepAliveResponse.decode(message);
    this.#waiting.get(BigInt(ID.toString()))?.shift()?.(Number(TTL.toString()));
  }
}
