# The job of with_sidekiq.py, which does what `do` in duties.py does, and the client that queues it.

require "json"
require "sidekiq"

Redis.silence_deprecations = true
Sidekiq.options[:poll_interval_average] = 0.5

class PlannedError < StandardError; end

def note(what, number, **details)
  line = JSON.generate({ what: what, number: number, at: Time.now.to_f, details: details })
  File.write(ENV.fetch("BOOK"), "#{line}\n", mode: "a")
end

Sidekiq.error_handlers << lambda do |error, _context|
  note("error", -1, text: "#{error.class}: #{error.message}") unless error.is_a?(PlannedError)
end

class Work
  include Sidekiq::Worker
  sidekiq_retry_in { 1 }

  def perform(number, due, kind)
    attempted = "#{ENV.fetch("BOOK")}.#{number}"
    if kind == "shaky" && !File.exist?(attempted)
      File.write(attempted, "")
      note("failed", number)
      raise PlannedError
    end
    note("done", number, due: due, region: Integer(ENV.fetch("REGION")))
    Sidekiq.redis { |redis| redis.rpush("result:#{number}", number) } if kind == "awaited"
  end
end

# Queues a job for each line of the standard input: its number, its due time and its kind.
def queue_all
  $stdout.sync = true
  $stdin.each_line do |line|
    number, due, kind = line.split
    Work.perform_at(Float(due), Integer(number), Float(due), kind)
    puts "queued"
  end
end
