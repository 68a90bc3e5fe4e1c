# frozen_string_literal: true

# The job of Sidekiq's workers. As a program, this file adds the jobs from one number up to another.
require "sidekiq"

# Sidekiq 6 makes version 4.8 of its client warn at each job.
Redis.silence_deprecations = true if defined?(Redis) && Redis.respond_to?(:silence_deprecations=)

class Echo
  include Sidekiq::Job

  def perform(number)
    sleep(ENV["JOB_MS"].to_i / 1000.0)
    Sidekiq.redis { |redis| redis.rpush("completed", number) }
  end
end

if $PROGRAM_NAME == __FILE__
  from, to = ARGV.map { |word| Integer(word) }
  # The last job is scheduled. Only the script of the scheduler moves it into the queue.
  (from...to - 1).each do |number|
    Echo.set(queue: number.even? ? "default" : "urgent").perform_async(number)
  end
  Echo.perform_in(1, to - 1)
end
