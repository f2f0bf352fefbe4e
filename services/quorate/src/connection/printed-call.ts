import { EMPTY_BYTES } from "@quorate/base";
import type { CallOptions, QuorateClient, ResponseHeader } from "@quorate/client";
import { parseOutputFormat, type OutputFormat } from "../output/output-format";
import { usageError } from "../terminal/command-error";
import type { OutputFlags } from "./cluster-command";
import { withClient, type ConnectionInfo } from "./connection";

/** Formats the result of a call for standard output. */
export type Renderer<T> = (result: T, format: OutputFormat, header: ResponseHeader) => Uint8Array;

export const EMPTY_HEADER: ResponseHeader = { clusterId: 0n, memberId: 0n, revision: 0, term: 0 };

/** Makes a call, and returns its result with the header of the response. */
export async function withHeader<T>(
  call: (options: CallOptions) => Promise<T>,
): Promise<{ readonly result: T; readonly header: ResponseHeader }> {
  let header = EMPTY_HEADER;
  const result = await call({ onHeader: (receivedHeader) => void (header = receivedHeader) });
  return { result, header };
}

type ClusterCall<T> = (client: QuorateClient, options: CallOptions, connection: ConnectionInfo) => Promise<T>;

/**
 * Calls the cluster, and prints the result in the format that `-w` selects. `call` must pass its `options` on
 * to the request whose response header should be printed.
 */
export async function printCall<T>(
  flags: OutputFlags,
  call: ClusterCall<T>,
  render: Renderer<T>,
): Promise<void> {
  if (flags.writeOut === "protobuf")
    return void process.stdout.write(await fetchEncodedResponse(flags, call));
  const format = parseOutputFormat(flags.writeOut);
  const { result, header } = await withClient(flags, (client, connection) =>
    withHeader((options) => call(client, options, connection)),
  );
  process.stdout.write(render(result, format, header));
}

/** Makes the call, and returns the raw protobuf bytes of the server's response. */
function fetchEncodedResponse<T>(flags: OutputFlags, call: ClusterCall<T>): Promise<Uint8Array> {
  return withClient(flags, async (client, connection) => {
    const { transport } = connection;
    if (transport === undefined) throw usageError("-w protobuf needs --endpoints.");
    let response: Uint8Array = EMPTY_BYTES;
    await call(client, { onHeader: () => void (response = transport.lastResponse) }, connection);
    return response;
  });
}

/**
 * Replaces an unsupported value of `-w` with "simple". This is for commands that accept any value of `-w`,
 * and print their plain message if they don't support the format.
 */
export function withKnownFormat(flags: OutputFlags): OutputFlags {
  const supportedFormats = ["json", "fields", ...(flags.endpoints === undefined ? [] : ["protobuf"])];
  return { ...flags, writeOut: supportedFormats.find((format) => format === flags.writeOut) ?? "simple" };
}
