import type { CallOptions, QuorateClient, ResponseHeader } from "@quorate/client";
import { parseOutputFormat, type OutputFormat } from "../output/output-format";
import type { OutputFlags } from "./cluster-command";
import { withClient } from "./connection";

export type Renderer<T> = (result: T, format: OutputFormat, header: ResponseHeader) => Uint8Array;

const NO_HEADER: ResponseHeader = { clusterId: 0n, memberId: 0n, revision: 0, term: 0 };

/** Makes a call, and returns its result with the header of the answer. */
export async function withHeader<T>(
  call: (options: CallOptions) => Promise<T>,
): Promise<{ readonly result: T; readonly header: ResponseHeader }> {
  let header = NO_HEADER;
  const result = await call({ onHeader: (received) => void (header = received) });
  return { result, header };
}

/** Calls the cluster, and prints the result in the format of `-w`. `render` gets a header if `call` passes the options on. */
export async function printCall<T>(
  flags: OutputFlags,
  call: (client: QuorateClient, options: CallOptions) => Promise<T>,
  render: Renderer<T>,
): Promise<void> {
  const format = parseOutputFormat(flags.writeOut);
  const { result, header } = await withClient(flags, (client) =>
    withHeader((options) => call(client, options)),
  );
  process.stdout.write(render(result, format, header));
}
