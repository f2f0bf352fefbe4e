import { spawn, type ChildProcess } from "node:child_process";
import { join } from "node:path";

import { CapturedOutput, killAndWait } from "./child-process";
import { eventually } from "./eventually";
import { findProgram } from "./etcd-server";
import { temporaryDirectory, type TemporaryDirectory } from "./temporary-directory";

/** Prints each message with the process that sent it. Node has no datagram sockets for unix addresses. */
const RECEIVER = `
import socket, struct, sys
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
s.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
s.bind(sys.argv[1].replace("@", "\\0"))
print("listening", flush=True)
while True:
    text, credentials = s.recvmsg(4096, 256)[:2]
    print(struct.unpack("iii", credentials[0][2])[0], text.decode(), flush=True)
`;

/**
 * Stands in for systemd: it receives the notifications that services send to NOTIFY_SOCKET. It needs Python.
 */
export class ServiceManager implements AsyncDisposable {
  static readonly isPossible = process.platform === "linux" && findProgram("python3") !== undefined;

  private constructor(
    readonly notifySocket: string,
    private readonly directory: TemporaryDirectory,
    private readonly receiver: ChildProcess,
    private readonly output: CapturedOutput,
  ) {}

  /** @param kind An abstract address begins with "@", and is no file. */
  static async start(kind: "file" | "abstract"): Promise<ServiceManager> {
    const directory = await temporaryDirectory("notify");
    const path = kind === "file" ? join(directory.path, "notify") : `@${directory.path}`;
    const receiver = spawn("python3", ["-c", RECEIVER, path], { stdio: ["ignore", "pipe", "inherit"] });
    const manager = new ServiceManager(path, directory, receiver, new CapturedOutput(receiver));
    await eventually("the receiver", { withinMs: 30_000 }, () => manager.output.stdout !== "");
    return manager;
  }

  /** The messages of the main process of a unit. systemd ignores all others by default. */
  messagesOf(pid: number | undefined): string[] {
    const lines = this.output.stdout.split("\n").map((line) => line.split(" "));
    return lines.flatMap(([sender, text]) => (sender === String(pid) && text !== undefined ? [text] : []));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await killAndWait(this.receiver);
    await this.directory[Symbol.asyncDispose]();
  }
}
