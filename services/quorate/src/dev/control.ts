import { createHash } from "node:crypto";
import { chmodSync, rmSync } from "node:fs";
import { connect, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { messageOf } from "@quorate/base";
import { type Credentials, QuorateError } from "@quorate/client";
import { CommandError } from "../terminal/command-error";

/** A request that a `quorate dev` subcommand sends to the running supervisor of a development cluster. */
export interface ControlRequest {
  readonly command: "status" | "stop" | "kill" | "pause" | "resume" | "start" | "add" | "remove";
  /** The name of the process or member to act on. The commands "status", "stop" and "add" take no name. */
  readonly name?: string;
  /** For "add": keeps the new member a learner. */
  readonly learner?: boolean;
  /** For "add" and "remove": the user who changes the membership, if authentication is on. */
  readonly credentials?: Credentials | undefined;
}

/** Handles a control request. Returns the text to print, or throws if the request fails. */
type ControlRequestHandler = (request: ControlRequest) => Promise<string>;

export interface ControlResponse {
  readonly ok: boolean;
  /** Text for the user. */
  readonly message: string;
  /** True if `message` is an error of the cluster, which the supervisor only passes on. */
  readonly isRelayed?: boolean;
}

/**
 * The maximum length of a Unix socket path. The system's limit is 104 bytes on macOS and 108 on Linux,
 * including the terminating zero.
 */
const SOCKET_PATH_BYTES_MAX = 103;
const REQUEST_CHARACTERS_MAX = 4096;

/**
 * Returns the path of the supervisor's control socket. The socket is in `dataDir`, or in the temporary
 * directory if that path would be too long for a Unix socket.
 */
export function controlSocketPath(dataDir: string): string {
  const path = join(dataDir, "control.sock");
  if (Buffer.byteLength(path) <= SOCKET_PATH_BYTES_MAX) return path;
  const digest = createHash("sha256").update(dataDir).digest("hex").slice(0, 16);
  return join(tmpdir(), `quorate-${digest}.sock`);
}

/**
 * Serves the supervisor's control socket. Each connection has one request and one response, each a line of
 * JSON. The socket also ensures that a directory has only one supervisor.
 *
 * @throws {CommandError} Another supervisor uses the socket.
 */
export async function serveControl(
  socketPath: string,
  handle: ControlRequestHandler,
): Promise<AsyncDisposable> {
  // A killed supervisor leaves its socket file behind. Remove the file if nothing accepts connections on it.
  if (!(await isSupervisorRunning(socketPath))) rmSync(socketPath, { force: true });
  const server = createServer((socket) => serveControlConnection(socket, handle));
  await new Promise<void>((resolve, reject) => {
    server.once("error", (cause) => {
      const isInUse = "code" in cause && cause.code === "EADDRINUSE";
      const message = isInUse
        ? "Another supervisor has just started here."
        : `Cannot listen on ${socketPath}: ${cause.message}.`;
      reject(new CommandError(message, 1, { cause }));
    });
    server.listen(socketPath, resolve);
  });
  chmodSync(socketPath, 0o600); // restrict access, because any user who can connect can stop the cluster
  return { [Symbol.asyncDispose]: () => new Promise((resolve) => void server.close(() => resolve())) };
}

/** Returns whether a supervisor listens on the socket. */
export function isSupervisorRunning(socketPath: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(socketPath);
    socket.once("connect", () => {
      socket.destroy();
      resolve(true);
    });
    socket.once("error", () => resolve(false));
  });
}

/**
 * Sends a request to the supervisor, and returns its response.
 *
 * @throws {CommandError} No supervisor listens, or it closed the connection without a response.
 */
export function requestSupervisor(socketPath: string, request: ControlRequest): Promise<ControlResponse> {
  return new Promise((resolve, reject) => {
    const socket = connect(socketPath, () => socket.write(`${JSON.stringify(request)}\n`));
    let responseText = "";
    socket.setEncoding("utf8");
    socket.on("data", (chunk: string) => {
      responseText += chunk;
    });
    socket.once("error", (cause) =>
      reject(new CommandError("The supervisor does not answer.", 1, { cause })),
    );
    socket.once("close", () => {
      try {
        resolve(JSON.parse(responseText) as ControlResponse);
      } catch (cause) {
        reject(new CommandError("The supervisor ended before it answered.", 1, { cause }));
      }
    });
  });
}

function serveControlConnection(socket: Socket, handle: ControlRequestHandler): void {
  let requestText = "";
  socket.setEncoding("utf8");
  socket.on("error", () => socket.destroy());
  socket.on("data", (chunk: string) => {
    requestText += chunk;
    if (requestText.length > REQUEST_CHARACTERS_MAX) socket.destroy();
    if (!requestText.endsWith("\n")) return;
    void handleRequestLine(requestText, handle).then((response) =>
      socket.end(`${JSON.stringify(response)}\n`),
    );
  });
}

async function handleRequestLine(text: string, handle: ControlRequestHandler): Promise<ControlResponse> {
  try {
    return { ok: true, message: await handle(JSON.parse(text) as ControlRequest) };
  } catch (error) {
    return { ok: false, message: messageOf(error), isRelayed: error instanceof QuorateError };
  }
}
