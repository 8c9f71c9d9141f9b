// Repeats a request without ever overlapping two, and not while the tab is hidden.

const POLL_MS = 3000;

/** @param {() => Promise<void>} task @param {AbortSignal} [signal] */
export async function poll(task, signal) {
  while (!signal?.aborted) {
    await task().catch(reportError);
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    if (document.hidden) {
      await new Promise((resolve) => document.addEventListener("visibilitychange", resolve, { once: true }));
    }
  }
}
