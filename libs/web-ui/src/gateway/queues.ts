import { parseKeyText } from "@quorate/inspection";
import { jsonQueueStore, QueueJobs, QueueLayout } from "@quorate/queue";
import { call } from "./requests";

/**
 * Returns a work queue whose requests go to this web UI's gateway.
 *
 * @param name The queue's name, percent-encoded by `keyText`.
 */
export function queueNamed(name: string, signal?: AbortSignal): QueueJobs {
  const layout = new QueueLayout(new TextDecoder("utf-8", { ignoreBOM: true }).decode(parseKeyText(name)));
  const store = jsonQueueStore((request) =>
    call("kv/txn", request, { needsLeader: true, ...(signal && { signal }) }),
  );
  return new QueueJobs(layout, store);
}
