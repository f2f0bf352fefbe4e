import { generateKeyPairSync } from "node:crypto";
import { readFile, writeFile } from "node:fs/promises";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { join } from "node:path";
import { buffer, text } from "node:stream/consumers";

import { run } from "../../../harness/child-process";
import { findProgram } from "../../../harness/etcd-server";
import { eventually } from "../../../harness/eventually";
import { ManagedProcess } from "../../../harness/managed-process";
import { freePorts } from "../../../harness/ports";
import { temporaryDirectory, type TemporaryDirectory } from "../../../harness/temporary-directory";

const programs = ["kube-apiserver", "kube-controller-manager", "kubectl"] as const;

/** The programs of Kubernetes that are not on the PATH. */
export function missingPrograms(): readonly string[] {
  return programs.filter((name) => findProgram(name) === undefined);
}

const TOKEN = "any-secret-will-do";
const READY_WITHIN_MS = 120_000;
const COMMAND_MAX_MS = 60_000;

export interface ApiServerResponse {
  readonly status: number;
  readonly body: string;
}

export interface ControlPlaneOptions {
  /** Gateways as `http://host:port`, one list for each API server. */
  readonly endpoints: readonly (readonly string[])[];
  /** More flags for every API server. */
  readonly flags?: readonly string[];
  /** Default: true. */
  readonly hasControllers?: boolean;
  /** More flags for the controllers. */
  readonly controllerFlags?: readonly string[];
  /** Default: two minutes. */
  readonly readyWithinMs?: number;
}

/**
 * Kubernetes without nodes: unmodified API servers, which keep their objects in a store, and all controllers.
 */
export class ControlPlane implements AsyncDisposable {
  readonly #directory: TemporaryDirectory;
  readonly #processes: ManagedProcess[] = [];
  readonly #servers: readonly string[];
  #controllers: ManagedProcess | undefined;

  private constructor(directory: TemporaryDirectory, ports: readonly number[]) {
    this.#directory = directory;
    this.#servers = ports.map((port) => `https://127.0.0.1:${port}`);
  }

  /** @throws {NotInTimeError} An API server did not become ready. */
  static async start(options: ControlPlaneOptions): Promise<ControlPlane> {
    const directory = await temporaryDirectory("kubernetes");
    const ports = await freePorts(options.endpoints.length);
    const plane = new ControlPlane(directory, ports);
    try {
      await plane.#writeSecrets();
      for (const [i, endpoints] of options.endpoints.entries())
        plane.#startServer(ports[i]!, endpoints, options.flags ?? []);
      const withinMs = options.readyWithinMs ?? READY_WITHIN_MS;
      for (const i of ports.keys())
        await eventually(`API server ${i} to be ready`, { withinMs, everyMs: 250 }, () =>
          plane.get(i, "/readyz").then((said) => said === "ok"),
        );
      if (options.hasControllers !== false) plane.startControllers(options.controllerFlags ?? []);
      return plane;
    } catch (error) {
      await plane[Symbol.asyncDispose]();
      throw error;
    }
  }

  /**
   * Runs `kubectl` against one of the API servers.
   *
   * @returns The output.
   * @throws {Error} The command failed; the message has its error output.
   */
  async kubectl(server: number, args: readonly string[], input = ""): Promise<string> {
    const connection = ["--server", this.#servers[server]!, "--token", TOKEN, "--insecure-skip-tls-verify"];
    const { exitCode, stdout, stderr } = await run("kubectl", [...connection, ...args], {
      input,
      timeoutMs: COMMAND_MAX_MS,
    });
    if (exitCode !== 0) throw new Error(`kubectl ${args.join(" ")} failed (${exitCode})\n${stdout}${stderr}`);
    return stdout;
  }

  /**
   * An API server's response to a GET of this path.
   *
   * @throws {Error} The status was not 200; the message has the response.
   */
  async get(server: number, path: string): Promise<string> {
    const { status, body } = await this.send(server, "GET", path);
    if (status !== 200) throw new Error(`GET ${path}: ${status} ${body}`);
    return body;
  }

  /** @param object Sent as JSON. With PATCH, it is merged into the stored object. */
  async send(server: number, method: string, path: string, object?: object): Promise<ApiServerResponse> {
    const response = await this.#request(server, method, path, "*/*", object);
    return { status: response.statusCode!, body: await text(response) };
  }

  /** Returns an object in protobuf, which is also how an API server stores it. */
  async getProtobuf(server: number, path: string): Promise<Uint8Array> {
    return await buffer(await this.#request(server, "GET", path, "application/vnd.kubernetes.protobuf"));
  }

  #request(
    server: number,
    method: string,
    path: string,
    accept: string,
    object?: object,
  ): Promise<IncomingMessage> {
    return new Promise((resolve, reject) => {
      const type = method === "PATCH" ? "application/merge-patch+json" : "application/json";
      const headers = { authorization: `Bearer ${TOKEN}`, "content-type": type, accept };
      // The API server made its certificate itself.
      const options = { method, headers, rejectUnauthorized: false, timeout: COMMAND_MAX_MS };
      request(`${this.#servers[server]}${path}`, options, resolve)
        .once("error", reject)
        .end(object && JSON.stringify(object));
    });
  }

  startControllers(flags: readonly string[]): void {
    this.#controllers = this.#start("controllers", [
      "kube-controller-manager",
      ...["--kubeconfig", this.#path("kubeconfig"), "--secure-port", "0"],
      ...["--service-account-private-key-file", this.#path("accounts.key"), "--leader-elect=false"],
      ...flags,
    ]);
  }

  async stopControllers(): Promise<void> {
    await this.#controllers?.kill();
  }

  controllersLog(): Promise<string> {
    return readFile(this.#path("controllers.log"), "utf8");
  }

  /** What another client needs to call one of the API servers. */
  access(server: number): { readonly url: string; readonly token: string } {
    return { url: this.#servers[server]!, token: TOKEN };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#processes.map((process) => process.kill()));
    await this.#directory[Symbol.asyncDispose]();
  }

  async #writeSecrets(): Promise<void> {
    const { privateKey, publicKey } = generateKeyPairSync("rsa", {
      modulusLength: 2048,
      privateKeyEncoding: { type: "pkcs8", format: "pem" },
      publicKeyEncoding: { type: "spki", format: "pem" },
    });
    const kubeconfig = {
      clusters: [{ name: "c", cluster: { server: this.#servers[0], "insecure-skip-tls-verify": true } }],
      users: [{ name: "u", user: { token: TOKEN } }],
      contexts: [{ name: "x", context: { cluster: "c", user: "u" } }],
      "current-context": "x",
    };
    await Promise.all([
      writeFile(this.#path("accounts.key"), privateKey),
      writeFile(this.#path("accounts.pub"), publicKey),
      writeFile(this.#path("tokens.csv"), `${TOKEN},admin,admin,system:masters\n`),
      writeFile(this.#path("kubeconfig"), JSON.stringify(kubeconfig)),
    ]);
  }

  #startServer(port: number, endpoints: readonly string[], flags: readonly string[]): void {
    this.#start(`apiserver-${port}`, [
      "kube-apiserver",
      ...["--etcd-servers", endpoints.join(",")],
      ...[
        "--bind-address",
        "127.0.0.1",
        "--secure-port",
        `${port}`,
        "--cert-dir",
        this.#path(`certs-${port}`),
      ],
      // The API server refuses to advertise a loopback address, and nobody connects to this one.
      ...["--advertise-address", "192.0.2.1", "--service-cluster-ip-range", "10.0.0.0/24"],
      ...["--service-account-issuer", "https://kubernetes.default.svc"],
      ...["--service-account-signing-key-file", this.#path("accounts.key")],
      ...["--service-account-key-file", this.#path("accounts.pub")],
      ...["--token-auth-file", this.#path("tokens.csv"), "--authorization-mode", "RBAC"],
      ...flags,
    ]);
  }

  #start(name: string, command: readonly string[]): ManagedProcess {
    const process = new ManagedProcess({ command, logPath: this.#path(`${name}.log`) });
    this.#processes.push(process);
    process.start();
    return process;
  }

  #path(name: string): string {
    return join(this.#directory.path, name);
  }
}
