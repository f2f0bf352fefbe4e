import type { Clock, Scheduler, Timer } from "../clock";

interface ScheduledTask {
  readonly dueAt: number;
  /** A counter that orders the tasks that are due at the same time. */
  readonly sequence: number;
  readonly task: () => void;
  cancelled: boolean;
}

/**
 * A simulated clock and scheduler, whose time passes only in `step` and `advance`. Tasks run in a
 * deterministic order: by due time, and then in the order in which they were scheduled. A posted task is
 * treated as a timer without delay.
 */
export class VirtualTime implements Clock, Scheduler {
  #now = 0;
  #nextSequence = 0;
  #taskHeap: ScheduledTask[] = [];

  now(): number {
    return this.#now;
  }

  post(task: () => void): void {
    this.setTimer(0, task);
  }

  setTimer(delayMs: number, task: () => void): Timer {
    const scheduledTask: ScheduledTask = {
      dueAt: this.#now + Math.max(0, delayMs),
      sequence: this.#nextSequence,
      task,
      cancelled: false,
    };
    this.#nextSequence += 1;
    this.#push(scheduledTask);
    return {
      cancel: () => {
        scheduledTask.cancelled = true;
      },
    };
  }

  /**
   * Advances the time to the next scheduled task, and runs that task.
   *
   * @returns False if no task is scheduled.
   */
  step(): boolean {
    for (let scheduled = this.#pop(); scheduled !== undefined; scheduled = this.#pop()) {
      if (scheduled.cancelled) continue;
      this.#now = scheduled.dueAt;
      scheduled.task();
      return true;
    }
    return false;
  }

  /**
   * Runs all tasks that are due within the next `durationMs`, and then sets the time to the end of this
   * period.
   */
  advance(durationMs: number): void {
    const endTime = this.#now + durationMs;
    for (
      let next = this.#taskHeap[0];
      next !== undefined && next.dueAt <= endTime;
      next = this.#taskHeap[0]
    ) {
      if (next.cancelled) this.#pop();
      else this.step();
    }
    this.#now = Math.max(this.#now, endTime);
  }

  #push(scheduled: ScheduledTask): void {
    const heap = this.#taskHeap;
    heap.push(scheduled);
    for (let index = heap.length - 1; index > 0;) {
      const parent = (index - 1) >> 1;
      if (!runsBefore(scheduled, heap[parent]!)) break;
      heap[index] = heap[parent]!;
      heap[parent] = scheduled;
      index = parent;
    }
  }

  #pop(): ScheduledTask | undefined {
    const heap = this.#taskHeap;
    const first = heap[0];
    const last = heap.pop();
    if (first === undefined || last === undefined || heap.length === 0) return first;
    heap[0] = last;
    for (let index = 0; ;) {
      let earlierChild = index * 2 + 1;
      if (earlierChild >= heap.length) break;
      if (earlierChild + 1 < heap.length && runsBefore(heap[earlierChild + 1]!, heap[earlierChild]!))
        earlierChild += 1;
      if (!runsBefore(heap[earlierChild]!, last)) break;
      heap[index] = heap[earlierChild]!;
      heap[earlierChild] = last;
      index = earlierChild;
    }
    return first;
  }
}

function runsBefore(a: ScheduledTask, b: ScheduledTask): boolean {
  return a.dueAt < b.dueAt || (a.dueAt === b.dueAt && a.sequence < b.sequence);
}
