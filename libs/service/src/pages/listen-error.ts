/** A server can't listen on an address, usually because another process uses it. */
export class ListenError extends Error {
  override readonly name = "ListenError";
  readonly code = "listen";

  constructor(
    readonly address: string,
    options: { readonly cause: Error },
  ) {
    const inUse = options.cause.message.includes("EADDRINUSE");
    super(
      `Cannot listen on ${address}: ${inUse ? "another process does (EADDRINUSE)" : options.cause.message}`,
      options,
    );
  }
}
