package portal;

import jakarta.servlet.http.HttpSession;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.event.EventListener;
import org.springframework.session.events.SessionExpiredEvent;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/** Counts the visits of each session, and prints the sessions that expire. */
@SpringBootApplication
@RestController
public class Portal {
    public static void main(String[] arguments) {
        SpringApplication.run(Portal.class, arguments);
    }

    @GetMapping("/visit")
    String visit(HttpSession session) {
        Integer earlier = (Integer) session.getAttribute("visits");
        int visits = earlier == null ? 1 : earlier + 1;
        session.setAttribute("visits", visits);
        return String.valueOf(visits);
    }

    @GetMapping("/short-session")
    String shortSession(HttpSession session) {
        session.setMaxInactiveInterval(2);
        return session.getId();
    }

    @EventListener
    void expired(SessionExpiredEvent event) {
        System.out.println("expired " + event.getSessionId());
    }
}
