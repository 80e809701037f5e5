# The job class for `sidekiq -r`, and a producer when run as a program. Sidekiq reads the address from REDIS_URL.
require "sidekiq"

$stdout.sync = true
# Debian's Sidekiq calls methods that Debian's redis-rb has deprecated.
Redis.silence_deprecations = true

class NumberedJob
  include Sidekiq::Worker

  def perform(number)
    $stdout.write("done #{number}\n")
  end
end

if $PROGRAM_NAME == __FILE__
  (1..).each do |number|
    begin
      NumberedJob.perform_async(number)
      puts "acknowledged #{number}"
    rescue => error
      puts "error: #{error.inspect}"
    end
    break if IO.select([$stdin], nil, nil, 0.02)
  end
end
