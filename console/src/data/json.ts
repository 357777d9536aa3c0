/** A JSON object or array with indentation; null for any other text. Numbers and the order of fields stay as written. */
export function formattedJson(text: string): string | null {
  if (!/^\s*[[{]/.test(text) || text.length > CHARACTERS_MAX) return null;
  try {
    JSON.parse(text);
  } catch {
    return null;
  }
  let depth = 0;
  const line = () => `\n${"  ".repeat(Math.min(depth, DEPTH_MAX))}`;
  return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[[\]{},:]|\s+/g, (token) => {
    if (token === "{" || token === "[") {
      depth += 1;
      return token + line();
    }
    if (token === "}" || token === "]") {
      depth -= 1;
      return line() + token;
    }
    if (token === ",") return token + line();
    if (token === ":") return ": ";
    return token.startsWith('"') ? token : token.replace(/\s/g, "");
  });
}

const CHARACTERS_MAX = 1_000_000;
const DEPTH_MAX = 40;
