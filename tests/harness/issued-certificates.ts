import { cpSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { ChannelCredentials } from "@grpc/grpc-js";

import { clientPaths, clientTls } from "./certificate-directory";
import { run } from "./child-process";
import { nodeExecutable, serviceMain } from "./repository";

/** The files of a client, as an operator has copied them to its machine. */
export class ClientFiles {
  constructor(private readonly directory: string) {}

  /** The paths of the files, for the client library and for commands. */
  get paths(): ReturnType<typeof clientPaths> {
    return clientPaths(this.directory);
  }

  get pair(): { readonly cert: string; readonly key: string } {
    const { certFile, keyFile } = this.paths;
    return { cert: readFileSync(certFile, "utf8"), key: readFileSync(keyFile, "utf8") };
  }

  get channel(): ChannelCredentials {
    return clientTls(this.directory);
  }
}

/** The certificates of a cluster, made and renewed by `quorate certs`. */
export class IssuedCertificates {
  #copies = 0;

  constructor(private readonly directory: string) {}

  /** @throws {Error} The command failed. */
  async certs(command: string, ...args: readonly string[]): Promise<void> {
    const nodeArgs = [
      serviceMain("quorate"),
      "certs",
      command,
      "--dir",
      join(this.directory, "certs"),
      ...args,
    ];
    const { exitCode, stderr } = await run(nodeExecutable, nodeArgs, { timeoutMs: 60_000 });
    if (exitCode !== 0) throw new Error(`quorate certs ${command} failed: ${stderr}`);
  }

  /** The path of a member's file, such as `server.crt`. */
  memberFile(name: string, file: string): string {
    return join(this.directory, "certs", "members", name, file);
  }

  /** Copies the present files of a client. */
  copyFor(client: string): ClientFiles {
    this.#copies += 1;
    const copy = join(this.directory, "copies", `${this.#copies}`);
    mkdirSync(copy, { recursive: true });
    cpSync(join(this.directory, "certs", "clients", client), copy, { recursive: true });
    return new ClientFiles(copy);
  }
}
