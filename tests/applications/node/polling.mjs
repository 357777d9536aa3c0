// Waiting, with an end.

/** @param {number} ms */
export const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/**
 * Whether it comes true in time.
 * @param {() => boolean} holds
 * @param {number} ms
 */
export async function comes(holds, ms) {
  const until = Date.now() + ms;
  while (!holds()) {
    if (Date.now() > until) return false;
    await pause(100);
  }
  return true;
}

/**
 * What the promise becomes; an error if that takes longer.
 * @template T
 * @param {PromiseLike<T>} promise
 * @param {number} ms
 * @param {string} what
 * @returns {Promise<T>}
 */
export async function within(promise, ms, what) {
  /** @type {NodeJS.Timeout | undefined} */
  let timer;
  const late = new Promise((_, reject) => {
    timer = setTimeout(() => reject(new Error(`${what}: no end after ${ms / 1000} s`)), ms);
  });
  try {
    return /** @type {T} */ (await Promise.race([promise, late]));
  } finally {
    clearTimeout(timer);
  }
}
