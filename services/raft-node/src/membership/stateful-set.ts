import { readFile } from "node:fs/promises";
import type { IncomingMessage } from "node:http";
import { get } from "node:https";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { pause, systemClock } from "@quorate/base";
import type { Environment } from "@quorate/options";

/** A member that stops waits this long for the API server, in milliseconds. */
const API_TIMEOUT_MS = 5000;
const RETRY_MS = 500;
/** The failures of an API server that is busy or restarts. The next attempt may reach another one. */
const TRANSIENT_ERRORS = [429, 500, 502, 503, 504, "ECONNREFUSED", "ECONNRESET"];

/** The API server of Kubernetes did not say how many pods a StatefulSet has. */
export class ScaleUnknownError extends Error {
  override readonly name = "ScaleUnknownError";
  readonly code = "scale-unknown";
}

/**
 * Splits the name of a pod into that of its StatefulSet and its ordinal. The ordinal of any other name is
 * NaN.
 */
export function parsePodName(name: string): { readonly set: string; readonly ordinal: number } {
  const [, set = name, ordinal] = /^(.*)-(\d+)$/.exec(name) ?? [];
  return { set, ordinal: Number(ordinal) };
}

/**
 * Asks the API server of this pod's Kubernetes how many pods a StatefulSet shall have.
 *
 * @param account The directory of `--kubernetes-account`. It is read for each request, because the kubelet
 *   renews the token.
 */
export async function readReplicas(set: string, account: string, env: Environment): Promise<number> {
  const { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port } = env;
  if (!host) throw new ScaleUnknownError("KUBERNETES_SERVICE_HOST is not set, so this is no pod");
  const read = async (file: string): Promise<string> => (await readFile(join(account, file), "utf8")).trim();
  const [token, ca, namespace] = await Promise.all([read("token"), read("ca.crt"), read("namespace")]);
  const path = `/apis/apps/v1/namespaces/${namespace}/statefulsets/${set}/scale`;
  const headers = { authorization: `Bearer ${token}` };
  const signal = AbortSignal.timeout(API_TIMEOUT_MS);
  for (; ; await pause(RETRY_MS, systemClock)) {
    const response = await new Promise<IncomingMessage | NodeJS.ErrnoException>((resolve) => {
      // Go trusts an intermediate CA without its root, and so Kubernetes may give only that.
      get({ host, port, path, ca, allowPartialTrustChain: true, headers, signal, agent: false }, resolve).on(
        "error",
        resolve,
      );
    });
    if (!("headers" in response)) {
      if (!TRANSIENT_ERRORS.includes(response.code ?? "")) throw response;
    } else if (response.statusCode === 200) {
      const { spec } = (await json(response)) as { readonly spec: { readonly replicas?: number } };
      return spec.replicas ?? 0; // the API server leaves out a 0
    } else {
      response.destroy();
      if (!TRANSIENT_ERRORS.includes(response.statusCode ?? 0))
        throw new ScaleUnknownError(`the API server answers GET ${path} with ${response.statusCode}`);
    }
  }
}
