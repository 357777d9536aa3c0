/** A refusal of the node, or the reason why no answer came. */
export class Problem extends Error {
  constructor(
    /** The stable code of a problem document; `unanswered` if the node did not answer. */
    readonly code: string,
    readonly status: number,
    detail: string,
  ) {
    super(detail);
  }

  /** Whether a request that changes something may have done so. */
  get isOutcomeUnknown(): boolean {
    return this.status === 0 || (this.status >= 500 && this.code !== "unavailable");
  }

  static async of(answer: Response): Promise<Problem> {
    const body: { code?: string; detail?: string; title?: string } = await answer.json().catch(() => ({}));
    const detail = body.detail ?? body.title ?? `The node responded with ${answer.status} ${answer.statusText}.`;
    return new Problem(body.code ?? "unknown", answer.status, detail);
  }

  static from(error: unknown): Problem {
    if (error instanceof Problem) return error;
    const late = error instanceof DOMException && error.name === "TimeoutError";
    return new Problem("unanswered", 0, late ? "The node did not respond in time." : "This node is unreachable.");
  }
}
