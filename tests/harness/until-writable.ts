import { EtcdClient, type EtcdClientOptions } from "./etcd-client";
import { eventually } from "./eventually";

/**
 * Waits until a gateway at `host:port` acknowledges a write.
 *
 * @returns The milliseconds that this took.
 */
export async function untilWritable(
  address: string,
  withinMs: number,
  options: Pick<EtcdClientOptions, "tls"> = {},
): Promise<number> {
  const client = new EtcdClient({ address, ...options });
  const from = performance.now();
  try {
    await eventually("a write to be acknowledged", { withinMs }, () =>
      client.put({ key: Buffer.from("harness/probe") }, 2000),
    );
    return performance.now() - from;
  } finally {
    client.close();
  }
}
