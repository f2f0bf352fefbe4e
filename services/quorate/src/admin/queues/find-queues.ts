import { successorOf } from "@quorate/base";
import { prefix, type KeyRange, type QuorateClient } from "@quorate/client";
import { PAUSE_SUFFIX } from "@quorate/queue";

const KEYS_PER_PAGE = 1000;
/**
 * Matches a key that belongs to a queued job: `QUEUE/SECTION/` followed by 16 digits. The section is a word
 * such as `jobs` or `dead`. The digits are the beginning of the job's id or, for a delayed job, the time at
 * which it is due.
 */
const JOB_KEY_PATTERN = /^(.+?)\/(jobs|ready|taken|delayed|dead|causes)\/\d{16}/s;

/**
 * Returns the sorted names of the queues in a key range that have jobs or are paused. There is no registry of
 * queues, so this function scans the keys. Once a queue is found, the scan skips its remaining jobs.
 */
export async function findQueues(range: KeyRange, client: Pick<QuorateClient, "range">): Promise<string[]> {
  const queueNames = new Set<string>();
  for (let remainingRange = range; ;) {
    const { keyValues, more } = await client.range(remainingRange, { keysOnly: true, limit: KEYS_PER_PAGE });
    let prefixToSkip: string | undefined;
    for (const { keyText } of keyValues) {
      const [, name, section] = JOB_KEY_PATTERN.exec(keyText) ?? [];
      if (section === "jobs" || section === "dead") queueNames.add(name!);
      if (keyText.endsWith(PAUSE_SUFFIX) && keyText !== PAUSE_SUFFIX)
        queueNames.add(keyText.slice(0, -PAUSE_SUFFIX.length));
      // If the queue name isn't valid UTF-8, its decoded text no longer matches the bytes of the keys. Then
      // no prefix can be built from the name, and the scan can't skip the queue's other keys.
      prefixToSkip = name === undefined || name.includes("\uFFFD") ? undefined : `${name}/${section}/`;
    }
    if (!more) return [...queueNames].sort();
    const nextStartKey =
      prefixToSkip === undefined ? successorOf(keyValues.at(-1)!.key) : prefix(prefixToSkip).end!;
    remainingRange = { ...remainingRange, start: nextStartKey };
  }
}
