import { useContext } from "preact/hooks";
import { LiveContext } from "../api/live.ts";
import { sentence } from "../format.ts";

/** The HTTP API's texts are for terminals as well, and put commands between backticks. */
export function Prose({ text }: { text: string }) {
  const whole = useSentence()(text);
  const parts = whole.split("`");
  // Only a text whose backticks come in pairs has commands.
  if (parts.length % 2 === 0) return <>{whole}</>;
  return <>{parts.map((part, at) => (at % 2 === 0 ? part : <code key={part}>{part}</code>))}</>;
}

/** {@link sentence}, with the names of the cluster's regions. */
export function useSentence(): (text: string) => string {
  const regions = useContext(LiveContext).overview?.regions.map(({ name }) => name) ?? [];
  return (text) => sentence(text, regions);
}
