/** The HTTP API's texts are for terminals as well, and put commands between backticks. */
export function Prose({ text }: { text: string }) {
  const parts = text.split("`");
  // Only a text whose backticks come in pairs has commands.
  if (parts.length % 2 === 0) return <>{sentence(text)}</>;
  return (
    <>{parts.map((part, at) => (at % 2 === 0 ? at === 0 ? sentence(part) : part : <code key={part}>{part}</code>))}</>
  );
}

/** The HTTP API's details begin in lower case, because logs put something before them, and have no full stop. */
export function sentence(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
